/** Turns the replicas of a standby into volumes. It needs only the registry, and a repetition continues it. */

import type { AdminHandlers, Input } from '../../api/handlers.ts';
import type { JobControl } from '../../api/jobs/job.ts';
import type { Promotion } from '../../api/standby.ts';
import { handleOf } from '../../backup/handles.ts';
import { filterLabels, isBinding, restorableLabels } from '../../backup/volumes/labels.ts';
import {
  ACCOUNT_LABEL,
  ArchipelagoError,
  CLAIM_LABEL,
  forEachBounded,
  GANETI_LABEL,
  withSuffix,
} from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import { currentReplicas, type ReplicaRecord, refuseDoubtful, replicasOf, type Standby } from '../../registry/index.ts';
import type { AccountOptions } from '../accounts/handlers.ts';
import type { BackupProcesses } from '../backups/processes.ts';
import { accountRestoreHandlers } from '../site/accounts.ts';
import { giveName, refuseReservation } from '../volumes/reserved-names.ts';
import { setAside } from '../volumes/setting-aside.ts';
import { findSuperseded, strayWarnings, takeBack } from './failback.ts';
import { omissionWarnings, omittedVolumesOf } from './omissions.ts';
import { findReplaced, localSourceOf, markTrashedPredecessor, replacedName } from './replaced-volumes.ts';
import { reportReplacements } from './replacement-report.ts';
import { requireRun, SYNC_HINT } from './required-run.ts';
import { pendingRunOf, promotedVolumeOf, standbySummary } from './views.ts';
import { sourceWarnings } from './warnings.ts';

const PARALLEL_VOLUMES = 16;

export type PromotionOptions = AccountOptions & { readonly backupProcesses: BackupProcesses };
type Request = Input<'promoteStandby'>['body'];
type Item = Promotion['volumes'][number];
type Tenant = Awaited<ReturnType<AdminHandlers['restoreAccounts']>>[number];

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
  const promoter = new Promoter(cluster, options, standby, request);
  const progress = { done: 0, total: records.length, unit: 'volumes' };
  job.progress = progress;
  const volumes = records.map((record) => promoter.itemOf(record));
  const failing = (place: number) => (cause: unknown) => {
    const { code, message, hint } = ArchipelagoError.from(cause, 'promoting');
    const state = code === 'exists' || code === 'in-use' ? 'conflict' : 'failed';
    Object.assign(volumes[place]!, { state, problem: hint === null ? message : `${message}; ${hint}` });
  };
  // The volumes may have exchanged their names at the other site, so all old ones go first.
  for (const step of ['makeRoom', 'create'] as const) {
    await forEachBounded(records.entries(), PARALLEL_VOLUMES, async ([place, record]) => {
      if (volumes[place]!.state === 'planned') await promoter[step](record, volumes[place]!).catch(failing(place));
      if (step === 'create') progress.done++;
    });
  }
  const ok = volumes.every(({ state }) => state !== 'conflict' && state !== 'failed');
  const superseded = ok ? findSuperseded(registry, standby, options.config.clusterId) : [];
  if (ok && !dryRun) await takeBack(cluster, standby, options.config.clusterId);
  const resumedSchedules = superseded.map(({ name }) => name);
  const knownIds = new Set([...promoter.replacedIds, ...volumes.map(({ id }) => Number(id))]);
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
    const labels = filterLabels(settings.labels, (key) => !isBinding(key));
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

class Promoter {
  private readonly cluster: ClusterAccess;
  private readonly options: PromotionOptions;
  private readonly standby: Standby;
  private readonly request: Request;
  private readonly tenants = new Map<string, Promise<Tenant>>();
  /** The volumes that are set aside, or would be. */
  readonly replacedIds = new Set<number>();

  constructor(cluster: ClusterAccess, options: PromotionOptions, standby: Standby, request: Request) {
    this.cluster = cluster;
    this.options = options;
    this.standby = standby;
    this.request = request;
  }

  itemOf(record: ReplicaRecord): Item {
    const { clusterId, volumeId, backup, snapshotAt, settings, state } = record.replica;
    const id = promotedVolumeOf(this.cluster.registry, record)?.id;
    return {
      ...{ name: settings.name, kind: 'volume', backup, snapshotAt, problem: null, lostRanges: [], warnings: [] },
      state: state === 'promoted' ? 'present' : 'planned',
      dataBytes: Math.min(record.sizeBytes, (record.root?.blocks ?? 0) * record.blockSizeBytes),
      oldId: volumeId,
      oldHandle: handleOf(clusterId, volumeId),
      claim: settings.labels[CLAIM_LABEL] ?? null,
      ...this.identify(id),
    };
  }

  async makeRoom(record: ReplicaRecord, item: Item): Promise<void> {
    const { cluster, standby } = this;
    refuseDoubtful(record);
    const { clusterId } = this.options.config;
    if (!this.request.dryRun) await markTrashedPredecessor(cluster, record, clusterId);
    for (const old of findReplaced(cluster.registry, record, clusterId)) {
      const name = replacedName(old, standby.standbyId);
      if (!this.request.dryRun)
        await setAside(cluster, old, name, {
          name: item.name,
          handle: item.oldHandle,
          backup: localSourceOf(record, clusterId)?.backup,
        });
      this.replacedIds.add(old.id);
      item.warnings.push(`the volume that it replaces keeps its data as '${name}'`);
    }
  }

  async create({ id, replica, root, sizeBytes }: ReplicaRecord, item: Item): Promise<void> {
    const { cluster, request } = this;
    const { clusterId, volumeId, backup, settings } = replica;
    const holder = cluster.registry.byName(settings.name);
    if (holder !== null && !this.replacedIds.has(holder.id))
      throw new ArchipelagoError('exists', 'another volume or snapshot has this name', {
        hint: 'rename it, and repeat the promotion',
      });
    const { labels, accountId } = await this.vetLabels(replica, item.warnings);
    if (settings.access.length > 0) {
      const clients = settings.access.map(({ client }) => `'${client}'`).join(', ');
      item.warnings.push(`the NBD access of ${clients} returns; repeat any later revocation`);
    }
    if (request.dryRun) return request.force ? undefined : refuseReservation(cluster, settings.name);
    const volume = {
      ...settings,
      id,
      labels,
      accountId,
      restoredFrom: { clusterId, id: volumeId, backup },
      lostAt: null,
      restoredState: { snapshotAt: replica.snapshotAt, root, sizeBytes, isPromoted: true },
    };
    const created = await giveName(cluster, { name: settings.name, force: request.force }, () =>
      cluster.propose({ type: 'promoteReplica', standbyId: this.standby.standbyId, volume }),
    );
    Object.assign(item, { state: 'restored', ...this.identify(created.id) });
  }

  /** As in a site restore, a volume returns only to the same tenant, and a Ganeti disk has only one volume. */
  private async vetLabels({ clusterId, settings }: ReplicaRecord['replica'], warnings: string[]) {
    const { registry } = this.cluster;
    let labels = restorableLabels(settings.labels, clusterId);
    const holders = GANETI_LABEL in labels ? registry.indexes.byLabel(GANETI_LABEL).ids(labels[GANETI_LABEL]!) : [];
    const [holder] = registry.byIds(holders.filter((id) => !this.replacedIds.has(id)));
    if (holder !== undefined) {
      labels = filterLabels(labels, (key) => !isBinding(key));
      warnings.push(`its Ganeti labels were left out, because '${holder.name}' is that disk now`);
    }
    const { [ACCOUNT_LABEL]: account, ...others } = labels;
    if (account === undefined) return { labels, accountId: null };
    const tenant = settings.accountId === null ? null : await this.claim(account, settings.accountId);
    if (tenant !== null && tenant.state !== 'conflict') return { labels, accountId: tenant.accountId };
    warnings.push(
      `it does not return to account '${account}': ${tenant?.problem ?? 'its backup does not identify the tenant'}`,
    );
    return { labels: others, accountId: null };
  }

  /** Reserves the name for the tenant, whose users a site restore adds later. */
  private claim(name: string, accountId: string): Promise<Tenant> {
    const { dryRun, reuse } = this.request;
    const key = `${name}/${accountId}`;
    const restore = async () => {
      const body = { accounts: [{ name, accountId, reuse: reuse.includes(name) }], dryRun };
      return (await accountRestoreHandlers(this.cluster, this.options).restoreAccounts({ body }))[0]!;
    };
    if (!this.tenants.has(key)) this.tenants.set(key, restore());
    return this.tenants.get(key)!;
  }

  private identify(id: number | undefined): Pick<Item, 'id' | 'newHandle'> {
    if (id === undefined) return { id: null, newHandle: null };
    return { id: String(id), newHandle: handleOf(this.options.config.clusterId, String(id)) };
  }
}
