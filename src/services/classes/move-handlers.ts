/** The admin operations that start, show and cancel the move of a volume. The leader runs it; see `move-worker.ts`. */
import type { VolumeMoveView } from '../../api/classes.ts';
import type { AdminHandlers } from '../../api/handlers.ts';
import { ArchipelagoError, pause, requireFeature } from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import { classOf, refuseDoubtful, type VolumeRecord } from '../../registry/index.ts';
import { proposeChange } from '../volumes/changing.ts';
import { moveView } from '../volumes/views.ts';

const POLL_MS = 50;

export function moveHandlers(cluster: ClusterAccess) {
  const { registry, clock } = cluster;
  return {
    async moveVolume({ name, body }, { signal }) {
      const first = await cluster.find(name);
      requireFeature(registry.level, 'classes', 'a move');
      const record = await proposeChange(cluster, { volume: name, first, signal }, (volume) => {
        refuseDoubtful(volume);
        return { type: 'beginMove', id: volume.id, ...body, startedAt: cluster.now() };
      });
      return viewOf(record);
    },
    async moveStatus({ name, query }, { signal }) {
      const endMs = clock.nowMs() + query.waitMs;
      let record = await cluster.find(name);
      while (record.move?.state === 'running' && clock.nowMs() < endMs && !signal.aborted) {
        await pause(clock, POLL_MS, signal);
        record = registry.byId(record.id) ?? (await cluster.find(`id:${record.id}`));
      }
      return viewOf(record);
    },
    async cancelMove({ name }) {
      const record = await cluster.find(name);
      const { id, move } = record;
      if (move?.state !== 'running') return viewOf(record);
      return viewOf(
        await cluster.propose({ type: 'endMove', id, move: move.id, result: null, finishedAt: cluster.now() }),
      );
    },
  } satisfies Partial<AdminHandlers>;
}

export function viewOf(record: VolumeRecord): VolumeMoveView {
  const { id, name, move } = record;
  if (move === undefined) throw new ArchipelagoError('not-found', `'${name}' has never been moved`);
  return { name, volumeId: String(id), class: classOf(record), ...moveView(move), finishedAt: move.finishedAt };
}
