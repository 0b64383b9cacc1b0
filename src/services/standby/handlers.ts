/** The admin operations of a standby. The leader's `StandbyWorker` does the following. */
import { randomBytes } from 'node:crypto';
import type { Output } from '../../api/admin.ts';
import type { AdminHandlers, Input } from '../../api/handlers.ts';
import { startJob } from '../../api/jobs/job.ts';
import { MAX_DRILL_VOLUMES } from '../../api/standby.ts';
import { handleOf } from '../../backup/handles.ts';
import {
  ArchipelagoError,
  DRILL_LABEL,
  DRILL_SOURCE_LABEL,
  forEachBounded,
  matchesSelector,
  pause,
  refusePaddedSuffix,
  retryUntil,
  supports,
} from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import { currentReplicas, refuseDoubtful, type Standby } from '../../registry/index.ts';
import { targetAt } from '../backups/handlers.ts';
import { prepareTarget, type ScheduleOptions } from '../schedules/targets.ts';
import { unconfirmedRecovery } from '../schedules/unconfirmed-recovery.ts';
import { cleanupHandlers } from './cleanup/handlers.ts';
import { refusalToFollow } from './encrypted-source.ts';
import { noticeOtherTargets } from './failback.ts';
import { type PromotionOptions, promote, requireStandby } from './promotion.ts';
import { chooseCluster } from './source.ts';
import { standbyView } from './views.ts';

const POLL_MS = 100;
/** The target may have returned just now. */
const MIN_SYNC_MS = 5000;
const PARALLEL_LABELS = 32;
const DRILL_LABELS = { [DRILL_LABEL]: 'true' };

type Options = ScheduleOptions & PromotionOptions;

export function standbyHandlers(cluster: ClusterAccess, options: Options) {
  const view = () => standbyView(cluster.registry, cluster.clock.wallMs());
  return {
    ...cleanupHandlers(cluster, options),
    standbyStatus: () => cluster.barrier().then(view),
    async followStandby({ body }, { signal }) {
      const warnings = await follow(cluster, options, body, signal);
      await cluster.barrier();
      const { standby } = cluster.registry;
      const { bytesPerSecond } = body;
      if (bytesPerSecond !== undefined && standby !== null) {
        await cluster.propose({ type: 'limitStandby', standbyId: standby.standbyId, bytesPerSecond });
        await cluster.barrier();
      }
      return { ...view(), warnings };
    },
    stopStandby: ({ query }) => stop(cluster, query.removeReplicas),
    syncStandby: ({ query }) =>
      startJob('standby-sync', null, async ({ signal }) => {
        await sync(cluster, query.skipFirstCopies, signal);
        const { config, backupProcesses } = options;
        await noticeOtherTargets(cluster, { clusterId: config.clusterId, backupProcesses, signal });
        return view();
      }),
    drillStandby: ({ body }) => drill(cluster, body),
    promoteStandby: ({ body }) => startJob('standby-promote', null, (job) => promote(cluster, options, body, job)),
  } satisfies Partial<AdminHandlers>;
}

/** Returns warnings. A repetition leaves the standby as it is, and stores the key again. */
async function follow(
  cluster: ClusterAccess,
  options: Options,
  body: Input<'followStandby'>['body'],
  signal: AbortSignal,
) {
  const { schedule, key, cluster: wanted, allowPlain = false } = body;
  await cluster.barrier();
  const request = { target: { ...targetAt(body.target), key }, mustExist: true, mayBeFull: true };
  const { target, uncheckedNodes, warnings } = await prepareTarget(cluster, options, request, signal);
  if (uncheckedNodes.length > 0) warnings.push(`the target was not checked from ${uncheckedNodes.join(', ')}`);
  const { runs } = await options.backupProcesses.run('listRuns', { target }, { signal });
  const present = cluster.registry.standby;
  const isSame =
    present?.target.location === target.location && present.target.id === target.id && present.schedule === schedule;
  const isPlain = !options.backupProcesses.isStoreEncrypted;
  const recordsConsent = isPlain && allowPlain && supports(cluster.registry.level, 'plainTargetConsent');
  // Below level 8, the consent takes effect only through the choice of a source.
  const mustChoose = allowPlain && !recordsConsent && present?.clusterId === null;
  if (isSame && !mustChoose && present.promotion === null && (present.clusterId ?? '').startsWith(wanted ?? '')) {
    if (recordsConsent) await cluster.propose({ type: 'markStandbySource', standbyId: present.standbyId, allowPlain });
    return warnings;
  }
  const clusterId = chooseCluster(runs, schedule, options.config.clusterId, wanted);
  if (isPlain && !allowPlain && runs.some((run) => run.encryptedSource && run.clusterId === clusterId))
    throw refusalToFollow();
  if (clusterId === null) {
    const names = new Set(
      runs.flatMap((run) => (run.clusterId === options.config.clusterId ? [] : (run.schedule?.name ?? []))),
    );
    const others = names.size === 0 ? '' : `; it has runs of ${[...names].sort().slice(0, 10).join(', ')}`;
    const source = wanted ? `cluster ${wanted}` : 'another cluster';
    const lack = `${target.location} has no run of the schedule '${schedule}' of ${source}`;
    if (wanted !== undefined)
      throw new ArchipelagoError('not-found', lack + others, { hint: 'see `archipelago backup runs`' });
    warnings.push(`${lack} yet${others}`);
  }
  const standby = {
    standbyId: randomBytes(8).toString('hex'),
    target: recordsConsent ? { ...target, allowPlain } : target,
    schedule,
    clusterId,
    createdAt: cluster.now(),
  };
  // Nothing is lost with a standby that has never found a run, as after a typing error.
  if (present?.clusterId === null && present.promotion === null)
    await cluster.propose({ type: 'stopStandby', standbyId: present.standbyId, removesReplicas: false });
  await cluster.propose({ type: 'followStandby', standby });
  return warnings;
}

async function stop(cluster: ClusterAccess, removesReplicas: boolean): Promise<Output<'stopStandby'>> {
  const standby = await requireStandby(cluster);
  const { size } = currentReplicas(cluster.registry.replicas(), standby);
  const { promotion } = await cluster.propose({ type: 'stopStandby', standbyId: standby.standbyId, removesReplicas });
  const isUnrecorded = promotion?.isRecorded === false;
  const warnings = isUnrecorded
    ? ['the target has no record of the promotion, so the old primary will not notice it']
    : [];
  return { keptReplicas: removesReplicas ? 0 : size, warnings };
}

async function sync(cluster: ClusterAccess, skipsFirstCopies: boolean, signal: AbortSignal): Promise<void> {
  const { registry, clock } = cluster;
  const { standbyId, promotion, awaitsConfirmation } = await requireStandby(cluster);
  if (awaitsConfirmation) throw unconfirmedRecovery('the standby');
  if (promotion !== null) return;
  const pass = await cluster.propose({ type: 'requestStandbyPass', standbyId });
  const patientMs = clock.nowMs() + MIN_SYNC_MS;
  const hasEnded = (standby: Standby | null) =>
    standby?.standbyId !== standbyId ||
    standby.promotion !== null ||
    standby.finishedPass >= pass ||
    (skipsFirstCopies && (standby.backlog?.updatedPass ?? 0) >= pass) ||
    (standby.isWaiting && clock.nowMs() >= patientMs);
  while (!hasEnded(registry.standby)) {
    await pause(clock, POLL_MS, signal);
    signal.throwIfAborted();
  }
}

async function drill(
  cluster: ClusterAccess,
  { suffix, labels = {} }: Input<'drillStandby'>['body'],
): Promise<Output<'drillStandby'>> {
  const { registry, clock } = cluster;
  refusePaddedSuffix(suffix);
  // The standby may replace a replica between its lookup and the command.
  return retryUntil(
    { clock, timeoutMs: 10_000, intervalMs: POLL_MS, retryOn: ({ code }) => code === 'stale-epoch' },
    async () => {
      const standby = await requireStandby(cluster);
      const records = [...currentReplicas(registry.replicas(), standby).values()].filter(({ replica }) =>
        matchesSelector(replica.settings.labels, labels),
      );
      if (records.length === 0)
        throw new ArchipelagoError('not-found', 'the standby has no matching volume', {
          hint: 'see `archipelago standby status`',
        });
      if (records.length > MAX_DRILL_VOLUMES)
        throw new ArchipelagoError('invalid-argument', `a drill has at most ${MAX_DRILL_VOLUMES} volumes`, {
          hint: 'select some with --label',
        });
      for (const record of records) refuseDoubtful(record);
      const command = { ids: records.map(({ id }) => id), suffix, labels: DRILL_LABELS, createdAt: cluster.now() };
      const ids = await cluster.propose({ type: 'cloneReplicas', ...command }).catch((error: unknown) => {
        if (!(error instanceof ArchipelagoError && error.code === 'exists')) throw error;
        const hint = 'remove the clones of the earlier drill, or choose another --suffix';
        throw new ArchipelagoError('exists', error.message, { hint });
      });
      // A clone outlasts its replica. Without the label, the clean-up spares it, so a failure does not fail the drill.
      await forEachBounded([...records.entries()], PARALLEL_LABELS, async ([place, { replica }]) => {
        const id = ids[place]!;
        const source = `${id} ${handleOf(replica.clusterId, replica.volumeId)} ${replica.backup}`;
        await cluster.propose({ type: 'label', id, labels: { [DRILL_SOURCE_LABEL]: source } });
      }).catch((error: unknown) => cluster.log.warn({ error: String(error) }, 'cannot label the clones of a drill'));
      const volumes = records.map(({ replica }, place) => ({
        id: String(ids[place]),
        name: replica.settings.name + suffix,
        snapshotAt: replica.snapshotAt,
      }));
      return { volumes, warnings: standbyView(registry, clock.wallMs()).warnings };
    },
  );
}
