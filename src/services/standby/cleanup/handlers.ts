/** `standby cleanup`. Each request assesses everything again, so a confirmed list can only narrow what is removed. */
import type { AdminHandlers, Input } from '../../../api/handlers.ts';
import { type JobControl, startJob } from '../../../api/jobs/job.ts';
import type { Cleanup } from '../../../api/standby-cleanup.ts';
import { ArchipelagoError } from '../../../base/index.ts';
import type { ClusterAccess } from '../../../cluster/cluster-access.ts';
import type { AccountOptions } from '../../accounts/handlers.ts';
import type { BackupProcesses } from '../../backups/processes.ts';
import { AccountCleanup } from './accounts.ts';
import { findCandidates, followedClusterOf } from './leftovers.ts';
import { carryOut } from './removals.ts';
import { listRestoredSettings } from './settings.ts';
import { Survivors } from './survivors.ts';
import { targetChecks } from './target.ts';
import { VolumeCleanup } from './volumes.ts';

/** Applies while the trash is off. */
const DEFAULT_RETENTION_MS = 7 * 24 * 3_600_000;

type Options = AccountOptions & { readonly backupProcesses: BackupProcesses };

export function cleanupHandlers(cluster: ClusterAccess, options: Options) {
  return {
    cleanUpStandby: ({ body }) => startJob('standby-cleanup', null, (job) => cleanUp(cluster, options, body, job)),
  } satisfies Partial<AdminHandlers>;
}

async function cleanUp(
  cluster: ClusterAccess,
  options: Options,
  { dryRun, only, discard, acceptLoss }: Input<'cleanUpStandby'>['body'],
  job: JobControl,
): Promise<Cleanup> {
  const { registry } = cluster;
  if (acceptLoss && discard.length === 0)
    throw new ArchipelagoError('invalid-argument', '--i-accept-loss needs --discard', {
      hint: 'name each volume or snapshot whose data you give up',
    });
  await cluster.barrier();
  if (registry.awaitsAdoption)
    throw new ArchipelagoError('conflict', 'the recovery of this cluster is not finished', {
      hint: 'run `archipelago gc adopt`',
    });
  const sourceId = followedClusterOf(registry);
  const progress = { done: 0, total: null, unit: 'items' };
  job.progress = progress;
  const onChecked = () => {
    job.signal.throwIfAborted();
    // What a standby has restored goes into service with its promotion.
    if (followedClusterOf(registry) !== sourceId)
      throw new ArchipelagoError('conflict', 'the standby was promoted or stopped during the clean-up');
    progress.done++;
  };
  const retentionMs = registry.trash().retentionMs || DEFAULT_RETENTION_MS;
  const target = targetChecks(registry, options.backupProcesses, sourceId, job.signal);
  const survivors = await Survivors.find(registry, options.config.clusterId);
  const request = { discard: new Set(discard), acceptLoss };
  const volumes = new VolumeCleanup(cluster, { ...request, target, survivors, retentionMs, onChecked });
  const accounts = sourceId === null ? null : new AccountCleanup(cluster, { ...options, target, sourceId, onChecked });
  const removals = await volumes.assess(await findCandidates(registry, options.config.clusterId));
  const names = new Set(removals.map(({ item }) => item.name));
  const unknown = discard.find((name) => !names.has(name));
  if (unknown !== undefined)
    throw new ArchipelagoError('invalid-argument', `no takeover has left a volume '${unknown}'`, {
      hint: 'list them with `archipelago standby cleanup --dry-run`',
    });
  removals.push(...((await accounts?.assess()) ?? []));
  if (sourceId !== null) removals.push(...(await listRestoredSettings(registry, sourceId, target)));
  if (!dryRun) await carryOut(removals, only ? new Set(only) : null, onChecked).finally(() => accounts?.finish());
  const items = removals.map(({ item }) => item);
  return { ok: items.every(({ state }) => state !== 'failed'), dryRun, retentionMs, items };
}
