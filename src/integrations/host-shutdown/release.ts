/** Flushes, unmounts and unmaps all volumes of a host that shuts down, while its node still serves. */
import { ArchipelagoError, type Clock } from '../../base/index.ts';
import type { MappedDevice } from '../host-device/host-devices.ts';
import { type Mount, mountAt, mounts } from '../host-device/mounts.ts';
import { type ProgramResult, tryRunFor } from '../host-device/programs.ts';
import { readRecord, recordDirectory } from '../host-device/record.ts';
import { writeBack } from '../host-device/write-back.ts';
import { hasDeviceOpen, hasFilesOn, hasMounted, terminate } from './processes.ts';
import { loopsOn } from './stacked-loops.ts';
import { StalledDevices } from './stalled-devices.ts';

/** A process may open a file between the search for users and `umount`. */
const UNMOUNT_ATTEMPTS = 5;
/** Longer than a device may stall. It ends a step that waits for the dead mount of another program. */
const STEP_TIMEOUT_MS = 120_000;
const WRITE_BACK_LIMITS = { stallMs: STEP_TIMEOUT_MS, totalMs: 10 * 60_000 };

export interface ReleaseOptions {
  /** Each step lists the devices again: a number that was unmapped meanwhile may be another program's. */
  readonly list: () => Promise<readonly MappedDevice[]>;
  readonly unmap: (device: MappedDevice) => Promise<unknown>;
  /** Resolves when the users of the volumes have stopped, as far as they do by themselves. */
  readonly awaitUsers?: () => Promise<void>;
  readonly clock: Clock;
  /** Receives warnings. */
  readonly report: (line: string) => void;
}

export interface ReleaseFailure extends MappedDevice {
  readonly isMapped: boolean;
}

/** Resolves to the devices that stay mapped or have lost writes. A failure at one device does not affect the others. */
export async function releaseDevices(options: ReleaseOptions): Promise<ReleaseFailure[]> {
  const { clock, report } = options;
  const directory = recordDirectory();
  const stalled = new StalledDevices({ directory, clock, report });
  const devices = await options.list();
  const lost = new Set<string>();
  const flushOne = async ({ id, name }: MappedDevice) => {
    if (await stalled.whileSyncing(id, () => isWrittenBack(directory, id, options))) return;
    if (!lost.has(id) && !stalled.aborted.has(id)) report(`The write-back of '${name}' has failed: writes are lost`);
    lost.add(id);
  };
  // All at once, so that the time limits of waiting devices do not add up.
  const flush = async () => Promise.all((await options.list()).map(flushOne));
  await stalled.during(async () => {
    await options.awaitUsers?.();
    // Sync first, so that closed files are durable even if a later step hangs.
    await flush();
    await unmountAll(options);
    await closeAll(options);
    await flush();
    await unmapAll(options, stalled);
  });
  const mapped = await options.list();
  const unmapped = devices.filter(({ id }) => !mapped.some((device) => device.id === id));
  return [
    ...mapped.map((device) => ({ ...device, isMapped: true })),
    ...unmapped
      .filter(({ id }) => lost.has(id) || stalled.aborted.has(id))
      .map((device) => ({ ...device, isMapped: false })),
  ];
}

async function isWrittenBack(directory: string, id: string, { clock, report }: ReleaseOptions): Promise<boolean> {
  try {
    const record = await readRecord(directory, id);
    return record === null || (await writeBack(directory, record, WRITE_BACK_LIMITS, clock));
  } catch (error) {
    report(ArchipelagoError.from(error, 'writing back').message);
    return false;
  }
}

async function unmapAll(options: ReleaseOptions, stalled: StalledDevices): Promise<void> {
  for (const device of await options.list()) {
    await options.unmap(device).catch((error: unknown) => {
      options.report(`Cannot unmap '${device.name}': ${ArchipelagoError.from(error, 'unmapping').message}`);
    });
  }
  const left = await options.list();
  if (left.length === 0) return;
  // Flush devices stacked on the volume, such as LVM or dm-crypt, and then the volume's own device.
  await attempt(options, 'sync');
  await Promise.all(left.map(({ id, device }) => stalled.whileSyncing(id, () => attempt(options, 'sync', device))));
}

async function unmountAll(options: ReleaseOptions): Promise<void> {
  const { clock, report } = options;
  const initial = await mountsOn(await options.list());
  if (initial.length === 0) return;
  // The writers of a frozen file system cannot be killed. For other file systems, this fails.
  for (const { path, device } of initial)
    if ((await mountAt(path))?.device === device) await runBounded('fsfreeze', '--unfreeze', path);
  let left = initial;
  for (let attempts = 0; attempts < UNMOUNT_ATTEMPTS && left.length > 0; attempts++) {
    await terminate(hasFilesOn(left), clock, report);
    for (const { path, device } of left.toReversed()) {
      // Mount propagation may have removed it with an earlier one. `unmap` reports mounts that stay.
      if ((await mountAt(path))?.device === device) await runBounded('umount', '--recursive', path);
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

/** Returns the mounts of these devices and of their partitions, such as /dev/nbd0p1. */
async function mountsOn(devices: readonly MappedDevice[]): Promise<Mount[]> {
  return (await mounts()).filter(({ source }) =>
    devices.some(({ device }) => source === device || source.startsWith(`${device}p`)),
  );
}

async function attempt({ report }: ReleaseOptions, program: string, ...args: readonly string[]): Promise<void> {
  const result = await runBounded(program, ...args);
  if (result?.status !== 0) report(result?.output ?? `${program} has not ended in time`);
}

function runBounded(program: string, ...args: readonly string[]): Promise<ProgramResult | null> {
  return tryRunFor(STEP_TIMEOUT_MS, program, ...args);
}
