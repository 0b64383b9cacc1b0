/** The kernel driver of a host's devices. */
import { existsSync } from 'node:fs';
import { release } from 'node:os';
import { ArchipelagoError } from '../../../base/index.ts';
import { tryRun } from '../../host-device/programs.ts';
import type { HostDeviceDriver } from '../../host-device/record.ts';

/** The modules of each driver, with a path that exists while the module is loaded or built in. */
const MODULES: Record<HostDeviceDriver, Record<string, string>> = {
  nbd: { nbd: '/sys/module/nbd' },
  fuse: { fuse: '/dev/fuse', loop: '/dev/loop-control' },
};

export interface Kernel {
  /** As `uname -r` prints it. */
  readonly release: string;
  readonly hasPath: (path: string) => boolean;
}

/** Throws `conflict` unless the host can create devices with this driver. */
export async function loadDriver(driver: HostDeviceDriver): Promise<void> {
  // A built-in driver needs no module, so only the result counts.
  await tryRun('modprobe', '--all', ...Object.keys(MODULES[driver])).catch(() => undefined);
  const problem = findDriverProblem(driver, { release: release(), hasPath: existsSync });
  if (problem === null) return;
  throw new ArchipelagoError('conflict', `this host cannot use the device driver '${driver}': ${problem}`, {
    hint:
      "install a kernel that has it, change the chart's `devices.driver`, or exclude the host with " +
      '`workers.nodeSelector`',
  });
}

export function findDriverProblem(driver: HostDeviceDriver, kernel: Kernel): string | null {
  const [major = 0, minor = 0] = kernel.release.split('.').map((part) => Number.parseInt(part, 10));
  // An older kernel does not record the backend of a device, by which a helper identifies it.
  if (driver === 'nbd' && major * 1000 + minor < 5014) return `it needs Linux 5.14, but the host has ${kernel.release}`;
  const missing = Object.entries(MODULES[driver]).find(([, path]) => !kernel.hasPath(path));
  return missing === undefined ? null : `Linux ${kernel.release} cannot load the module ${missing[0]}`;
}
