/** The system tools that build the package. */
import { spawnSync } from 'node:child_process';

const DEBIAN_PACKAGES = { 'dpkg-deb': 'dpkg', 'dpkg-shlibdeps': 'dpkg-dev', strip: 'binutils', 'g++': 'g++' };

export function requireBuildTools(): void {
  const missing = Object.entries(DEBIAN_PACKAGES).filter(
    ([tool]) => spawnSync(tool, ['--version']).error !== undefined,
  );
  if (missing.length === 0) return;
  throw new Error(
    `missing tools: ${missing.map(([tool]) => tool).join(', ')}. Run: ` +
      `apt-get install ${missing.map(([, name]) => name).join(' ')}`,
  );
}

/** Returns the standard output. */
export function run(directory: string, program: string, ...args: readonly string[]): string {
  const { status, stdout, stderr, error } = spawnSync(program, args, { cwd: directory, encoding: 'utf8' });
  if (status !== 0) throw new Error(`${program} failed: ${error?.message ?? stderr.trim()}`);
  return stdout;
}
