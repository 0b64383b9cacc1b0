/** The steps of a snapshot schedule. */
import { ArchipelagoError, MAX_VOLUME_NAME_BYTES, type VolumeId } from '../../base/index.ts';
import { expiredSnapshots, snapshotOfRun, type VolumeRecord } from '../../registry/index.ts';
import { changeVolume } from '../volumes/changing.ts';
import { refuseInUse } from '../volumes/in-use.ts';
import type { ScheduledRun } from './run.ts';

export async function runSnapshots(run: ScheduledRun): Promise<void> {
  for (const volume of await run.forEachVolume(({ id }) => takeOnce(run, id))) {
    await run
      .retry(() => prune(run, volume.id))
      .catch((error: unknown) => {
        run.signal.throwIfAborted();
        run.recordFailure(volume.name, error);
      });
  }
}

async function takeOnce(run: ScheduledRun, id: VolumeId): Promise<void> {
  const { cluster } = run;
  const isTaken = () => snapshotOfRun(snapshotsOf(run, id), run.id) !== undefined;
  if (isTaken()) return;
  try {
    await changeVolume(cluster, { volume: `id:${id}` }, (change) => {
      const name = snapshotName(change.record, run.schedule.name, run.id.startedAt);
      return change.send('snapshot', { name, volumeName: change.record.name, run: run.id });
    });
  } catch (error) {
    // The response may have been lost, or the request of a previous leader came first.
    await cluster.barrier();
    if (!isTaken()) throw error;
  }
}

async function prune(run: ScheduledRun, id: VolumeId): Promise<void> {
  const { cluster } = run;
  for (const snapshot of await run.expired((keep) => expiredSnapshots(snapshotsOf(run, id), run.id, keep))) {
    try {
      await refuseInUse(cluster, snapshot, 'remove');
    } catch (error) {
      if (ArchipelagoError.from(error, 'pruning').code === 'in-use') continue;
      throw error;
    }
    run.signal.throwIfAborted();
    if ((await cluster.propose({ type: 'pruneSnapshot', id: snapshot.id, run: run.id })) !== null) run.outcome.pruned++;
  }
}

function snapshotsOf({ cluster: { registry } }: ScheduledRun, id: VolumeId): VolumeRecord[] {
  return registry.byIds(registry.indexes.byOrigin.ids(id));
}

/** Returns `VOLUME@SCHEDULE-20260131T120000Z`. A name that is too long is cut, and stays unique through the id. */
function snapshotName({ id, name }: VolumeRecord, schedule: string, startedAt: string): string {
  const suffix = `@${schedule}-${startedAt.replace(/[-:]|\.\d+/g, '')}`;
  if (Buffer.byteLength(name + suffix) <= MAX_VOLUME_NAME_BYTES) return name + suffix;
  const end = `~${id}${suffix}`;
  const { read } = new TextEncoder().encodeInto(name, new Uint8Array(MAX_VOLUME_NAME_BYTES - end.length));
  return name.slice(0, read) + end;
}
