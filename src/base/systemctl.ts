/** Requests to this host's systemd. */
import { existsSync } from 'node:fs';
import { dirname } from 'node:path';
import { promisify } from 'node:util';
import { ArchipelagoError } from './errors.ts';

export async function systemctl(...args: readonly string[]): Promise<string> {
  // Most commands never start a program.
  const { execFile } = await import('node:child_process');
  try {
    return (await promisify(execFile)('systemctl', args)).stdout;
  } catch (error) {
    const reason = (error as { stderr?: string }).stderr?.trim() || String(error);
    throw new ArchipelagoError('io-error', `\`systemctl ${args.join(' ')}\` failed: ${reason}`, { cause: error });
  }
}

/** `unit` may also be a path, which selects its mount unit. */
export async function unitProperties<Name extends string>(
  unit: string,
  ...names: Name[]
): Promise<Record<Name, string>> {
  const lines = (await systemctl('show', `--property=${names.join(',')}`, '--', unit)).trim().split('\n');
  return Object.fromEntries(lines.map((line) => line.split(/=(.*)/, 2))) as Record<Name, string>;
}

/** A directory created under an unmounted mount point would be hidden once the unit mounts it. */
export async function refuseUnmounted(directory: string): Promise<void> {
  // Triggers an automount.
  existsSync(`${directory}/.`);
  for (let path = directory; path !== '/' && !path.startsWith('/dev/'); path = dirname(path)) {
    const { LoadState, ActiveState } = await unitProperties(path, 'LoadState', 'ActiveState');
    if (LoadState !== 'loaded' || ActiveState === 'active') continue;
    throw new ArchipelagoError('unavailable', `${path} is a mount point of this host, but is not mounted`, {
      hint: 'mount it, then repeat the command',
    });
  }
}
