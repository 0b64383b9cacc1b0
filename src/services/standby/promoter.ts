/** Reads the facts of a promotion, and executes the plan that `core/promotion-plan.ts` of the backup engine makes. */
import type { Input } from '../../api/handlers.ts';
import type { Promotion } from '../../api/standby.ts';
import type { Obstacle } from '../../backup/core/placement.ts';
import { planPromotion, type ReplicaFacts, type ReplicaPlan } from '../../backup/core/promotion-plan.ts';
import { handleOf } from '../../backup/handles.ts';
import { restorableLabels } from '../../backup/volumes/labels.ts';
import { ACCOUNT_LABEL, ArchipelagoError, CLAIM_LABEL, forEachBounded, GANETI_LABEL } from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import { type ReplicaRecord, refuseDoubtful, type Standby, type VolumeRecord } from '../../registry/index.ts';
import type { AccountOptions } from '../accounts/handlers.ts';
import { accountRestoreHandlers } from '../site/accounts.ts';
import { refuseInUse } from '../volumes/in-use.ts';
import { giveName, refuseReservation } from '../volumes/reserved-names.ts';
import { setAside } from '../volumes/setting-aside.ts';
import { findReplaced, localSourceOf, markTrashedPredecessor, replacedName } from './replaced-volumes.ts';
import { promotedVolumeOf } from './views.ts';

const PARALLEL_VOLUMES = 16;

type Request = Input<'promoteStandby'>['body'];
type Item = Promotion['volumes'][number];

interface PromotionStep {
  readonly record: ReplicaRecord;
  readonly plan: ReplicaPlan;
  /** The execution updates it. */
  readonly item: Item;
}

export class Promoter {
  private readonly cluster: ClusterAccess;
  private readonly options: AccountOptions;
  private readonly standby: Standby;
  private readonly request: Request;
  private readonly replaced = new Map<string, VolumeRecord>();
  private readonly tenants = new Map<string, ReturnType<typeof restoreAccount>>();

  constructor(cluster: ClusterAccess, options: AccountOptions, standby: Standby, request: Request) {
    this.cluster = cluster;
    this.options = options;
    this.standby = standby;
    this.request = request;
  }

  /** Changes nothing. */
  async plan(records: readonly ReplicaRecord[]): Promise<PromotionStep[]> {
    const { registry } = this.cluster;
    const replicas: ReplicaFacts[] = [];
    await forEachBounded(records.entries(), PARALLEL_VOLUMES, async ([place, record]) => {
      replicas[place] = await this.examine(record);
    });
    const disks = registry.indexes.byLabel(GANETI_LABEL);
    const volumes = replicas.flatMap(({ name, labels, replaced }) => [
      ...[name, ...replaced.map(({ newName }) => newName)].flatMap((each) => registry.byName(each) ?? []),
      ...replaced,
      ...(GANETI_LABEL in labels ? registry.byIds(disks.ids(labels[GANETI_LABEL]!)) : []),
    ]);
    return planPromotion({ replicas, volumes }).map((plan, place) => {
      const record = records[place]!;
      return { record, plan, item: this.itemOf(record, plan) };
    });
  }

  /** A step that fails ends only its own volume. */
  async execute(steps: readonly PromotionStep[], onDone: () => void): Promise<void> {
    const attempt = (step: PromotionStep, work: Promise<void>) =>
      work.catch((cause: unknown) => void Object.assign(step.item, toObstacle(cause)));
    await forEachBounded(steps, PARALLEL_VOLUMES, (step) => attempt(step, this.makeRoom(step)));
    await forEachBounded(steps, PARALLEL_VOLUMES, async (step) => {
      if (step.item.state === 'planned') await attempt(step, this.create(step));
      onDone();
    });
  }

  private async examine(record: ReplicaRecord): Promise<ReplicaFacts> {
    const { cluster } = this;
    const { clusterId, settings, state } = record.replica;
    const { name, accountId, access } = settings;
    const labels = restorableLabels(settings.labels, clusterId);
    const known = { name, labels, grantees: access.map(({ client }) => client), isPromoted: state === 'promoted' };
    const facts = { ...known, obstacle: null, replaced: [], reservation: null, tenant: null };
    if (known.isPromoted) return facts;
    try {
      refuseDoubtful(record);
      const old = findReplaced(cluster.registry, record, this.options.config.clusterId);
      const replaced = await Promise.all(old.map((each) => this.examineReplaced(each)));
      const mayBeReserved = !this.request.force && replaced.every(({ obstacle }) => obstacle === null);
      const reservation = mayBeReserved ? await obstacleOf(refuseReservation(cluster, name)) : null;
      const account = labels[ACCOUNT_LABEL];
      const tenant = account === undefined || accountId === null ? null : await this.examineTenant(account, accountId);
      return { ...facts, replaced, reservation, tenant };
    } catch (cause) {
      return { ...facts, obstacle: toObstacle(cause) };
    }
  }

  private async examineReplaced(record: VolumeRecord) {
    const { name, labels } = record;
    const [id, newName] = [String(record.id), replacedName(record, this.standby.standbyId)];
    this.replaced.set(id, record);
    const isDone = record.replaced !== undefined && name === newName;
    const obstacle = isDone ? null : await obstacleOf(refuseInUse(this.cluster, record, 'revert'));
    return { id, name, labels, newName, obstacle };
  }

  private async examineTenant(name: string, accountId: string): Promise<ReplicaFacts['tenant']> {
    const { state, problem, isReused } = await this.claim(name, accountId, true);
    if (state === 'conflict') return { accountId, state, problem: problem! };
    return { accountId, state: isReused ? 'reused' : state === 'present' ? 'same' : 'vacant' };
  }

  private itemOf(record: ReplicaRecord, { state, problem, warnings }: ReplicaPlan): Item {
    const { clusterId, volumeId, backup, snapshotAt, settings } = record.replica;
    return {
      ...{ name: settings.name, kind: 'volume', backup, snapshotAt, state, problem, lostRanges: [] },
      warnings: [...warnings],
      dataBytes: Math.min(record.sizeBytes, (record.root?.blocks ?? 0) * record.blockSizeBytes),
      oldId: volumeId,
      oldHandle: handleOf(clusterId, volumeId),
      claim: settings.labels[CLAIM_LABEL] ?? null,
      ...this.identify(promotedVolumeOf(this.cluster.registry, record)?.id),
    };
  }

  private async makeRoom({ record, plan, item }: PromotionStep): Promise<void> {
    const { cluster } = this;
    const { clusterId } = this.options.config;
    if (plan.state !== 'present' && plan.state !== 'failed') await markTrashedPredecessor(cluster, record, clusterId);
    const successor = { name: item.name, handle: item.oldHandle, backup: localSourceOf(record, clusterId)?.backup };
    for (const { id, newName } of plan.setAside) await setAside(cluster, this.replaced.get(id)!, newName, successor);
  }

  private async create({ record, plan: { labels }, item }: PromotionStep): Promise<void> {
    const { cluster } = this;
    const { id, replica, root, sizeBytes } = record;
    const { clusterId, volumeId, backup } = replica;
    // The registry takes the class from the replica.
    const { class: _, ...settings } = replica.settings;
    const account = labels[ACCOUNT_LABEL];
    const tenant = account === undefined ? null : await this.claim(account, settings.accountId!, false);
    if (tenant?.state === 'conflict') throw new ArchipelagoError('exists', `account '${account}': ${tenant.problem}`);
    const volume = {
      ...settings,
      id,
      labels,
      accountId: tenant?.accountId ?? null,
      restoredFrom: { clusterId, id: volumeId, backup },
      lostAt: null,
      restoredState: { snapshotAt: replica.snapshotAt, root, sizeBytes, isPromoted: true },
    };
    const created = await giveName(cluster, { name: settings.name, force: this.request.force }, () =>
      cluster.propose({ type: 'promoteReplica', standbyId: this.standby.standbyId, volume }),
    );
    Object.assign(item, { state: 'restored', ...this.identify(created.id) });
  }

  /** Reserves the name for the tenant, whose users a site restore adds later. */
  private claim(name: string, accountId: string, dryRun: boolean) {
    const key = `${name}/${accountId}/${dryRun}`;
    const body = { accounts: [{ name, accountId, reuse: this.request.reuse.includes(name) }], dryRun };
    if (!this.tenants.has(key)) this.tenants.set(key, restoreAccount(this.cluster, this.options, body));
    return this.tenants.get(key)!;
  }

  private identify(id: number | undefined): Pick<Item, 'id' | 'newHandle'> {
    if (id === undefined) return { id: null, newHandle: null };
    return { id: String(id), newHandle: handleOf(this.options.config.clusterId, String(id)) };
  }
}

async function restoreAccount(cluster: ClusterAccess, options: AccountOptions, body: Input<'restoreAccounts'>['body']) {
  return (await accountRestoreHandlers(cluster, options).restoreAccounts({ body }))[0]!;
}

const obstacleOf = (check: Promise<unknown>) => check.then(() => null, toObstacle);

function toObstacle(cause: unknown): Obstacle {
  const { code, message, hint } = ArchipelagoError.from(cause, 'promoting');
  const state = code === 'exists' || code === 'in-use' ? 'conflict' : 'failed';
  return { state, problem: hint === null ? message : `${message}; ${hint}` };
}
