/** Flushes, unmounts and unmaps all volumes of a host that shuts down, while its node still serves. */
import { ArchipelagoError, type Clock } from '../../base/index.ts';
import type { MappedDevice } from '../host-device/host-devices.ts';
import { type Mount, mountAt, mounts } from '../host-device/mounts.ts';
import { tryRun } from '../host-device/programs.ts';
import { hasDeviceOpen, hasFilesOn, hasMounted, terminate } from './processes.ts';

/** A process may open a file between the search for users and `umount`. */
const UNMOUNT_ATTEMPTS = 5;

export interface ReleaseOptions {
  /** Each step lists the devices again: a number that was unmapped meanwhile may be another program's. */
  readonly list: () => Promise<readonly MappedDevice[]>;
  readonly unmap: (device: MappedDevice) => Promise<unknown>;
  readonly clock: Clock;
  /** Receives warnings. */
  readonly report: (line: string) => void;
}

/** Resolves to the devices that stay mapped. A failure at one device does not affect the others. */
export async function releaseDevices(options: ReleaseOptions): Promise<MappedDevice[]> {
  await unmountAll(options);
  await closeAll(options);
  const failed: MappedDevice[] = [];
  for (const device of await options.list()) {
    try {
      await options.unmap(device);
    } catch (error) {
      options.report(`Cannot unmap '${device.name}': ${ArchipelagoError.from(error, 'unmapping').message}`);
      failed.push(device);
    }
  }
  if (failed.length > 0) {
    // Flush devices stacked on the volume, such as LVM or dm-crypt, and then the volume's own device.
    await attempt(options, 'sync');
    await attempt(options, 'sync', ...failed.map(({ device }) => device));
  }
  return failed;
}

async function unmountAll(options: ReleaseOptions): Promise<void> {
  const { clock, report } = options;
  const initial = await mountsOn(await options.list());
  if (initial.length === 0) return;
  // Sync first, so that closed files are durable even if a later step hangs.
  await attempt(options, 'sync', '--file-system', ...initial.map(({ path }) => path));
  let left = initial;
  for (let attempts = 0; attempts < UNMOUNT_ATTEMPTS && left.length > 0; attempts++) {
    await terminate(hasFilesOn(left), clock, report);
    for (const { path, device } of left.toReversed()) {
      // Mount propagation may have removed it with an earlier one. `unmap` reports mounts that stay.
      if ((await mountAt(path))?.device === device) await tryRun('umount', '--recursive', path);
    }
    left = await mountsOn(await options.list());
  }
  await terminate(
    hasMounted(initial.filter(({ device }) => !left.some((mount) => mount.device === device))),
    clock,
    report,
  );
}

/** Ends the use of volumes as raw devices. kubelet keeps each block volume of a pod open with a loop device. */
async function closeAll(options: ReleaseOptions): Promise<void> {
  const listPaths = async () => (await options.list()).map(({ device }) => device);
  const paths = await listPaths();
  await terminate(await hasDeviceOpen([...paths, ...(await loopsOn(paths))]), options.clock, options.report);
  for (const loop of await loopsOn(await listPaths())) await attempt(options, 'losetup', '--detach', loop);
}

/** Returns the loop devices stacked on these devices, topmost first. */
async function loopsOn(paths: readonly string[]): Promise<string[]> {
  const loops: string[] = [];
  for (const path of paths) {
    const { output } = await tryRun('losetup', '--associated', path, '--noheadings', '--output', 'NAME');
    const above = output.match(/^\/dev\/loop\d+$/gm) ?? [];
    loops.push(...(await loopsOn(above)), ...above);
  }
  return loops;
}

/** Returns the mounts of these devices and of their partitions, such as /dev/nbd0p1. */
async function mountsOn(devices: readonly MappedDevice[]): Promise<Mount[]> {
  return (await mounts()).filter(({ source }) =>
    devices.some(({ device }) => source === device || source.startsWith(`${device}p`)),
  );
}

async function attempt({ report }: ReleaseOptions, program: string, ...args: readonly string[]): Promise<void> {
  const { status, output } = await tryRun(program, ...args);
  if (status !== 0) report(output);
}
