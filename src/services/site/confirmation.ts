/** Ends a site restore or a recovery, and resumes what it has paused. */
import type { Output } from '../../api/admin.ts';
import type { AdminHandlers, Input } from '../../api/handlers.ts';
import { startJob } from '../../api/jobs/job.ts';
import { MAX_LISTED_JOBS } from '../../api/jobs/limits.ts';
import { ArchipelagoError } from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import type { AccountOptions } from '../accounts/handlers.ts';
import { resumeObjectDeletion } from '../backups/object-transfers.ts';
import { listJobs } from '../jobs/handlers.ts';
import { awaitsRestore, incompleteRestore } from '../schedules/incomplete-restore.ts';
import { awaitsConfirmation, confirmRecovery, firstUnconfirmedId } from '../schedules/unconfirmed-recovery.ts';

export function confirmationHandlers(cluster: ClusterAccess, options: AccountOptions) {
  return {
    async completeSiteRestore({ body: { isUnchanged, ...body } }) {
      const { startedAt, scheduleIds } = await cluster.propose({ type: 'completeSiteRestore', ...body });
      // A concurrent restore may have paused something.
      if (isUnchanged && startedAt === body.startedAt && scheduleIds.length === 0)
        await cluster.propose({ type: 'confirmSiteRestore', startedAt, adoptBackups: false });
      return { startedAt };
    },
    confirmSiteRestore: ({ body }) =>
      startJob('site-confirm', body.account ?? null, (job) => {
        job.commit();
        return confirm(cluster, options, body);
      }),
  } satisfies Partial<AdminHandlers>;
}

/** The record changes last, so the health finding stays until an interrupted confirmation is repeated. */
async function confirm(
  cluster: ClusterAccess,
  { config, files }: AccountOptions,
  { account, dryRun, acceptLoss, adoptBackups, replacesOriginal }: Input<'confirmSiteRestore'>['body'],
): Promise<Output<'confirmSiteRestore'>> {
  const { registry } = cluster;
  if (!dryRun) await refuseRunningRestore(cluster);
  await cluster.barrier();
  const restore = account === undefined ? registry.siteRestore : null;
  if (adoptBackups && restore === null)
    throw new ArchipelagoError('invalid-argument', 'only the restore of a whole site has backups to adopt', {
      hint: 'run `archipelago backup restore --all` first, and confirm it without --account',
    });
  const schedules = [...registry.schedules.values()];
  // The confirmation also unlocks the schedules that it does not resume.
  const isIncomplete =
    (adoptBackups && !restore?.isComplete) || schedules.some((each) => awaitsRestore(registry, each));
  if (restore !== null && isIncomplete && !dryRun && !acceptLoss) throw incompleteRestore();
  const recovered = account === undefined ? schedules.filter((each) => awaitsConfirmation(registry, each)) : [];
  const standby = account === undefined && registry.standby?.awaitsConfirmation ? registry.standby : null;
  const isRecovery = account === undefined && firstUnconfirmedId(registry) !== undefined;
  if (isRecovery && !dryRun) await checkRecovery(cluster, files, replacesOriginal);
  const { buckets } = await resumeObjectDeletion(cluster, files, { account, dryRun });
  const resumed = schedules.filter(
    (each) => recovered.includes(each) || (each.paused && restore?.scheduleIds.includes(each.scheduleId)),
  );
  if (!dryRun) {
    for (const { scheduleId } of resumed)
      await cluster.propose({ type: 'resumeSchedule', scheduleId, resumedAt: cluster.now() });
    if (standby !== null) await cluster.propose({ type: 'confirmStandby', standbyId: standby.standbyId });
    if (restore !== null)
      await cluster.propose({ type: 'confirmSiteRestore', startedAt: restore.startedAt, adoptBackups });
    if (isRecovery) await confirmRecovery(cluster);
  }
  const result = {
    schedules: resumed.map(({ name }) => name),
    ...(standby && { standby: true }),
    ...(isRecovery && { recovery: true }),
    buckets,
  };
  if (restore === null) return { ...result, source: null };
  const { clusterId, adoptedClusterIds } = restore;
  const canAdopt = clusterId !== config.clusterId && schedules.some(({ target }) => target !== null);
  const source = canAdopt ? { clusterId, isAdopted: adoptBackups || adoptedClusterIds.includes(clusterId) } : null;
  return { ...result, source };
}

/** A restore in a rehearsal asks for a confirmation too, which must not count as that of the recovery. */
async function checkRecovery(cluster: ClusterAccess, files: AccountOptions['files'], replacesOriginal: boolean) {
  const { registry } = cluster;
  if (registry.awaitsAdoption)
    throw new ArchipelagoError('conflict', 'the recovery of this cluster is not finished', {
      hint: 'run `archipelago gc adopt` first',
    });
  if (replacesOriginal) return;
  const { buckets } = await resumeObjectDeletion(cluster, files, { dryRun: true });
  if (registry.siteRestore?.isConfirmed !== false && buckets.length === 0) return;
  throw new ArchipelagoError('conflict', 'confirming the restore would also confirm the recovery of this cluster', {
    hint:
      'if this cluster is no rehearsal, run `archipelago backup confirm --replaces-original`; ' +
      '--account confirms only the restore of an account',
  });
}

async function refuseRunningRestore(cluster: ClusterAccess): Promise<void> {
  const { jobs } = await listJobs(cluster, MAX_LISTED_JOBS);
  const job = jobs.find(({ kind, state }) => kind === 'site-restore' && state === 'running');
  if (job === undefined) return;
  throw new ArchipelagoError('in-use', 'a restore is still running', {
    hint: `wait for it with \`archipelago job wait ${job.id}\``,
  });
}
