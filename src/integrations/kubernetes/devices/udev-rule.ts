/** Installs the host package's udev rule from a privileged pod that shares the host's PID namespace. */
import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { ArchipelagoError, installation, writeAtomically } from '../../../base/index.ts';
import { tryRunOnHost } from './host-systemd.ts';

/** The host's /run is writable even on an immutable system, and a reboot empties it. */
export const HOST_UDEV_RULES = '/proc/1/root/run/udev/rules.d';
/** Under the package's name, the file would hide that of an installed package. */
const FILE = '59-archipelago-csi.rules';

export async function installUdevRule(directory: string): Promise<void> {
  try {
    writeAtomically(join(directory, FILE), readFileSync(join(installation().directory, 'udev/59-archipelago.rules')));
  } catch (error) {
    throw ArchipelagoError.from(error, `installing the udev rule in ${directory}`);
  }
  // A host may lack udev or this program. udev also detects changed rules by itself, within three seconds.
  await tryRunOnHost('udevadm', 'control', '--reload', '--timeout=10').catch(() => undefined);
}

export function removeUdevRule(directory: string): void {
  rmSync(join(directory, FILE), { force: true });
}
