/** The system tools that build the package and the release. */
import { spawnSync } from 'node:child_process';

export const BUILD_TOOLS = { 'dpkg-deb': 'dpkg', 'dpkg-shlibdeps': 'dpkg-dev', strip: 'binutils', 'g++': 'g++' };

/** The options of dpkg-deb for each. */
export const COMPRESSIONS: Readonly<Record<string, readonly string[]>> = {
  gzip: ['-Zgzip', '-z1'],
  xz: ['-Zxz'],
  none: ['-Znone'],
};

/** Takes each program with its Debian package, or with null if it comes from elsewhere. */
export function requireTools(tools: Readonly<Record<string, string | null>>): void {
  const missing = Object.keys(tools).filter((tool) => spawnSync(tool, ['--version']).error !== undefined);
  if (missing.length === 0) return;
  const packages = missing.flatMap((tool) => tools[tool] ?? []);
  const others = missing.filter((tool) => tools[tool] === null);
  const sentences = [
    `missing tools: ${missing.join(', ')}`,
    ...(others.length > 0 ? [`Put ${others.join(' and ')} on the PATH`] : []),
    ...(packages.length > 0 ? [`Run: apt-get install ${packages.join(' ')}`] : []),
  ];
  throw new Error(sentences.join('. '));
}

/** Returns the standard output. */
export function run(directory: string, program: string, ...args: readonly string[]): string {
  const options = { cwd: directory, encoding: 'utf8', maxBuffer: 64 << 20 } as const;
  const { status, signal, stdout, stderr, error } = spawnSync(program, args, options);
  if (status !== 0) throw new Error(`${program} failed: ${error?.message ?? signal ?? stderr.trim()}`);
  return stdout;
}
