/**
 * What the owner's operations on a whole volume share. They run one at a time for each volume. Each proposes a command
 * that includes its epoch. If I/O depends on the outcome, the volume stays stopped until the command has been applied
 * on this node.
 */
import { ArchipelagoError, pause, plural } from '../base/index.ts';
import type { VolumeRecord } from '../registry/index.ts';
import type { VolumeContext } from './context.ts';
import type { ServedVolume } from './serving/served-volume.ts';
import type { Volume } from './volume.ts';

/** How long an operation waits for the volume to be opened here. */
export const OPEN_TIMEOUT_MS = 10_000;
/** How long a client that has just detached may still be counted. */
const LEAVING_MS = 1_000;
const POLL_MS = 20;

/** Acquires the volume if it has no owner, unless the request of `context` is late. */
export async function ownFor(context: VolumeContext, volume: Volume): Promise<ServedVolume> {
  context.refuseLate?.();
  const served = await volume.own(OPEN_TIMEOUT_MS);
  context.refuseLate?.();
  return served;
}

export function mapOf(served: ServedVolume) {
  const { owned } = served;
  if (!owned) throw new ArchipelagoError('read-only', 'a snapshot does not change');
  return owned.map;
}

/**
 * Releases the volume, fully synced and checkpointed, so that the next owner has nothing to recover but logged data
 * that could not go home. Does nothing if `isWanted` returns true when the operation starts.
 */
export function releaseVolume(context: VolumeContext, volume: Volume, isWanted = () => false): Promise<void> {
  return volume.exclusively(async () => {
    const served = volume.served;
    if (!served || isWanted()) return;
    const map = mapOf(served);
    if (served.writeLog !== null) await served.writeLog.suspend().then(() => map.recordEnd());
    await map.checkpoint();
    await volume.whileStopped(served, async () => {
      await map.checkpoint();
      await map.drain();
      await context.registry.propose<'release'>({ type: 'release', id: volume.record.id, epoch: served.epoch });
    });
  });
}

/** Waits briefly for the client count to reach zero, because clients that have just detached may still be counted. */
export async function waitForDetach({ clock }: VolumeContext, clients: () => number): Promise<void> {
  const deadlineMs = clock.nowMs() + LEAVING_MS;
  while (clients() > 0 && clock.nowMs() < deadlineMs) await pause(clock, POLL_MS);
}

/** Throws `in-use` if clients are attached. */
export function refuseClients(
  { kind, name }: VolumeRecord,
  clients: number,
  otherWay = '`archipelago volume disconnect` disconnects them',
): void {
  if (clients === 0) return;
  const hint = `detach them first; ${otherWay}`;
  throw new ArchipelagoError('in-use', `${kind} '${name}' has ${plural(clients, 'attached client')}`, {
    hint,
  });
}
