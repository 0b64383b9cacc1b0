/** Turns the replicas of a standby into volumes. It needs only the registry, and a repetition continues it. */

import type { Input } from '../../api/handlers.ts';
import type { JobControl } from '../../api/jobs/job.ts';
import type { Promotion } from '../../api/standby.ts';
import { withoutBindings } from '../../backup/core/placement.ts';
import { ArchipelagoError, withSuffix } from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import { currentReplicas, type ReplicaRecord, replicasOf, type Standby } from '../../registry/index.ts';
import type { AccountOptions } from '../accounts/handlers.ts';
import type { BackupProcesses } from '../backups/processes.ts';
import { unconfirmedRecovery } from '../schedules/unconfirmed-recovery.ts';
import { findSuperseded, strayWarnings, takeBack } from './failback.ts';
import { omissionWarnings, omittedVolumesOf } from './omissions.ts';
import { Promoter } from './promoter.ts';
import { reportReplacements } from './replacement-report.ts';
import { requireRun, SYNC_HINT } from './required-run.ts';
import { pendingRunOf, standbySummary } from './views.ts';
import { sourceWarnings } from './warnings.ts';

export type PromotionOptions = AccountOptions & { readonly backupProcesses: BackupProcesses };
type Request = Input<'promoteStandby'>['body'];

export async function requireStandby(cluster: ClusterAccess): Promise<Standby> {
  await cluster.barrier();
  const { standby, awaitsAdoption } = cluster.registry;
  if (standby === null)
    throw new ArchipelagoError('not-found', 'this cluster is not a standby', {
      hint: 'see `archipelago standby follow --help`',
    });
  if (awaitsAdoption)
    throw new ArchipelagoError('conflict', 'the recovery of this cluster is not finished', {
      hint: 'run `archipelago gc adopt`',
    });
  return standby;
}

export async function promote(
  cluster: ClusterAccess,
  options: PromotionOptions,
  request: Request,
  job: JobControl,
): Promise<Promotion> {
  const { registry } = cluster;
  const { dryRun } = request;
  const before = await requireStandby(cluster);
  if (before.awaitsConfirmation && !dryRun) throw unconfirmedRecovery('the standby');
  if (request.run !== undefined)
    await requireRun(request.run, before, { registry, backupProcesses: options.backupProcesses, signal: job.signal });
  refuseLoss(before, request, currentReplicas(registry.replicas(), before).size);
  const lagWarnings = before.applied ? sourceWarnings(standbySummary(registry, cluster.clock.wallMs())) : [];
  job.commit();
  const { standbyId } = before;
  const standby = dryRun
    ? before
    : await cluster.propose({ type: 'beginPromotion', standbyId, promotedAt: cluster.now() });
  await cluster.barrier();
  const { records, nameWarnings } = withUniqueNames([
    ...new Map(replicasOf(registry.replicas(), standby).map((each) => [each.replica.volumeId, each])).values(),
  ]);
  const progress = { done: 0, total: records.length, unit: 'volumes' };
  job.progress = progress;
  const promoter = new Promoter(cluster, options, standby, request);
  const steps = await promoter.plan(records);
  if (!dryRun) await promoter.execute(steps, () => progress.done++);
  const volumes = steps.map(({ item }) => item);
  const ok = volumes.every(({ state }) => state !== 'conflict' && state !== 'failed');
  const superseded = ok ? findSuperseded(registry, standby, options.config.clusterId) : [];
  if (ok && !dryRun) await takeBack(cluster, standby, options.config.clusterId);
  const resumedSchedules = superseded.map(({ name }) => name);
  const knownIds = new Set([...steps.flatMap(({ plan }) => plan.setAside), ...volumes].map(({ id }) => Number(id)));
  const omittedVolumes = omittedVolumesOf(standby, records);
  const warnings = [
    ...lagWarnings,
    ...runWarnings(standby, request),
    ...nameWarnings,
    ...omissionWarnings(standby, omittedVolumes, request.run !== undefined),
    ...superseded.flatMap((each) => strayWarnings(registry, each, knownIds)),
  ];
  volumes.sort((a, b) => (a.name < b.name ? -1 : 1));
  const report = reportReplacements(registry, options.config.clusterId, standbyId, records);
  return {
    ok,
    dryRun,
    appliedRun: standby.applied?.run ?? null,
    volumes,
    omittedVolumes,
    resumedSchedules,
    warnings,
    ...report,
  };
}

/**
 * While a group is behind, a removed or renamed volume may still have a replica under a name that the source has used
 * again. The newest backup gets the name, and the claim or instance that goes with it.
 */
function withUniqueNames(all: readonly ReplicaRecord[]) {
  const byAge = all.toSorted((a, b) => a.replica.snapshotId - b.replica.snapshotId);
  const holders = new Map(byAge.map((record) => [record.replica.settings.name, record]));
  const nameWarnings: string[] = [];
  const records = all.map((record): ReplicaRecord => {
    const { settings, volumeId } = record.replica;
    if (holders.get(settings.name) === record) return record;
    const name = withSuffix(settings.name, `-earlier-${volumeId}`);
    const labels = withoutBindings(settings.labels);
    nameWarnings.push(`the source has used the name '${settings.name}' again, so its earlier volume becomes '${name}'`);
    return { ...record, replica: { ...record.replica, settings: { ...settings, name, labels } } };
  });
  return { records, nameWarnings };
}

function refuseLoss({ applied, promotion }: Standby, { acceptLoss }: Request, replicas: number): void {
  if (promotion !== null || (replicas > 0 && (applied !== null || acceptLoss))) return;
  throw new ArchipelagoError('conflict', 'the standby has not applied a whole run yet', {
    hint: replicas === 0 ? SYNC_HINT : `${SYNC_HINT}; --i-accept-loss promotes the volumes that it has`,
  });
}

function runWarnings(standby: Standby, { run }: Request): string[] {
  if (standby.applied === null) return ['the standby has applied no whole run, so volumes may be missing'];
  // The operator has named the last run with writes. The pause of the schedule may have cancelled a later one.
  const pending = run === undefined ? pendingRunOf(standby) : null;
  return pending === null ? [] : [`the newer run ${pending} was not applied as a whole, so its writes may be missing`];
}
