/** The systemd units of this host's nodes. */
import { execFile } from 'node:child_process';
import { copyFileSync, existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import {
  ArchipelagoError,
  frontUnitOf,
  hasSystemd,
  installation,
  UNIT_DIRECTORY,
  unitOf,
  unitProperties,
} from '../base/index.ts';
import { isRoot } from './users.ts';

/** The directories in which the units' `/usr/bin/env archipelago` searches. */
const SERVICE_PATH = ['/usr/local/sbin', '/usr/local/bin', '/usr/sbin', '/usr/bin'];
const LOG_LINES = 12;

/** `alternative` is a hint on how to run a node without a service. */
export function requireServiceHost(command: string, alternative: string): void {
  if (!isRoot())
    throw new ArchipelagoError('forbidden', `\`${command}\` sets up a system service and needs root`, {
      hint: `use sudo; ${alternative}`,
    });
  if (!hasSystemd())
    throw new ArchipelagoError('unavailable', `\`${command}\` needs systemd, which does not run on this host`, {
      hint: alternative,
    });
  if (SERVICE_PATH.some((directory) => existsSync(join(directory, 'archipelago')))) return;
  throw new ArchipelagoError(
    'not-found',
    `systemd would not find the program: \`archipelago\` is not in ${SERVICE_PATH.join(', ')}`,
    {
      hint:
        `ln -s ${installation().directory}/bin/archipelago.js /usr/local/bin/archipelago; ` +
        '`node` must be in one of these directories too',
    },
  );
}

/** The front is active whenever the node is, and also while the node restarts. */
export async function isServiceRunning(node: string): Promise<boolean> {
  return (await unitProperties(frontUnitOf(node), 'ActiveState')).ActiveState === 'active';
}

/** Installs the units if they are missing. The Debian package ships them, but npm cannot. */
export async function installUnits(node: string): Promise<void> {
  if ((await unitProperties(unitOf(node), 'LoadState')).LoadState !== 'not-found') return;
  const source = join(installation().directory, 'systemd');
  for (const file of readdirSync(source)) copyFileSync(join(source, file), join(UNIT_DIRECTORY, file));
}

/** Returns the last lines that a node's two units have logged since the wall-clock time `sinceMs`. */
export async function journalTail(node: string, sinceMs: number): Promise<string> {
  const units = [unitOf, frontUnitOf].map((unit) => `--unit=${unit(node)}.service`);
  const args = [...units, `--since=@${Math.floor(sinceMs / 1000)}`, `--lines=${LOG_LINES}`, '--output=cat', '--quiet'];
  // The caller reports a failure of the node, which matters more than an unreadable journal.
  const { stdout } = await promisify(execFile)('journalctl', args).catch(() => ({ stdout: '' }));
  return stdout.trim();
}
