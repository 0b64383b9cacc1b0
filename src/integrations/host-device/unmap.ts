/** The steps of `volume unmap` on this host. They end in bounded time, and discard writes only when forced to. */
import { ArchipelagoError, type Clock, retryUntil } from '../../base/index.ts';
import type { HostDevices } from './host-devices.ts';
import { unmountMapped } from './mounted-volumes.ts';
import { UNMAP_LIMITS, type WriteBackLimits } from './write-back.ts';

/** A forced unmap still writes what the volume accepts at once. */
const FORCED_LIMITS: WriteBackLimits = { stallMs: 5_000, totalMs: 60_000 };
/** How long the users of a failed device get to notice the errors and exit. */
const EXIT_TIMEOUT_MS = 5_000;
const POLL_MS = 100;

export interface UnmapOptions {
  /** Fails the device's I/O if it is in use, or its writes wait. */
  readonly force: boolean;
  readonly clock: Clock;
  /** Called as soon as writes may have been lost, because the unmap can still fail afterwards. */
  readonly onLoss: (cause: 'failed' | 'discarded') => void;
}

export async function unmapVolume(devices: HostDevices, id: string, options: UnmapOptions): Promise<void> {
  const { force, clock, onLoss } = options;
  const limits = force ? FORCED_LIMITS : UNMAP_LIMITS;
  const unmountAndDetach = async (timeoutMs: number) => {
    await unmountMapped(devices, id, timeoutMs);
    await devices.detach(id);
  };
  try {
    if (!(await devices.writeBack(id, limits))) onLoss('failed');
    return await unmountAndDetach(limits.stallMs);
  } catch (error) {
    if (!force || !(error instanceof ArchipelagoError) || !['timeout', 'in-use'].includes(error.code)) throw error;
  }
  onLoss('discarded');
  await devices.abort(id);
  const retryOn = ({ code }: ArchipelagoError) => code === 'in-use';
  await retryUntil({ clock, timeoutMs: EXIT_TIMEOUT_MS, intervalMs: POLL_MS, retryOn }, () =>
    unmountAndDetach(UNMAP_LIMITS.stallMs),
  ).catch((error: unknown) => {
    if (!(error instanceof ArchipelagoError) || error.code !== 'in-use') throw error;
    const hint = 'stop its users, unmount it, and unmap it again';
    throw new ArchipelagoError('in-use', `the device's I/O fails now, but ${error.message}`, { hint, cause: error });
  });
}
