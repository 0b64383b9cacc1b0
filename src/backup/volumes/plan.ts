/** Compares the items of a restore with the volumes that the cluster has. */
import type { RestoredItem } from '../../api/backups/restore-views.ts';
import type { PresentVolume, VolumeDescription } from '../../api/volumes/descriptions.ts';
import { ACCOUNT_LABEL, CLAIM_LABEL, DOUBT_LABEL, forEachBounded, GANETI_LABEL } from '../../base/index.ts';
import { type ClusterContext, PARALLEL_REQUESTS } from '../context.ts';
import { handleOf } from '../handles.ts';
import { type Header, readHeader } from '../manifest.ts';
import { damageWarnings } from '../source-damage.ts';
import { hasCode, isUnreadable, noSuchBackup } from '../target/errors.ts';
import { findUnusedFirstVolume, wasUnused } from './first-volume.ts';
import type { RestoreItem } from './items.ts';
import { filterLabels, isBinding, restorableLabels } from './labels.ts';
import {
  asideNameOf,
  type CopyAge,
  compareCopies,
  exceedsGrants,
  findOutdated,
  isSetAside,
  needsWriteCheck,
  type OlderCopyPolicy,
  type OutdatedCopy,
} from './older-copies.ts';

/** `snapshotAt` is set for a present copy that has the data of another backup. */
export type PlannedResult = RestoredItem & { snapshotAt?: string };

export interface PlanRequest extends OlderCopyPolicy {
  readonly clusterId: string;
  readonly items: readonly RestoreItem[];
  readonly acceptLoss?: boolean | undefined;
}

export interface PlannedItem {
  /** With the labels that it will get. */
  readonly description: VolumeDescription;
  readonly header: Header;
  readonly isSelected: boolean;
  /** The restore updates it. */
  readonly result: PlannedResult;
  /** The id of its counterpart or of its older copy in this cluster, once there is one that can be cloned. */
  localId: string | null;
}

export const isPending = (item: PlannedItem | null): item is PlannedItem & { isSelected: true } =>
  item?.isSelected === true && item.result.state === 'planned';

export interface RestorePlan {
  readonly localCluster: string;
  /** The items with a readable header, in the order of the request. */
  readonly items: readonly PlannedItem[];
  /** One result for each selected item. */
  readonly results: PlannedResult[];
  /** The copies that must be set aside first. The plan assumes that they are. */
  readonly outdated: readonly OutdatedCopy[];
  /** The unused first volume and its new name, if an item needs the old one. A removal could lose a late write. */
  readonly displaced: { readonly id: string; readonly name: string } | null;
}

/** Changes nothing. */
export async function planRestore(request: PlanRequest, context: ClusterContext): Promise<RestorePlan> {
  const { clusterId, items } = request;
  const { clusterId: localCluster } = await context.client.request('identity');
  const existing = await describeCluster(context);
  const unused = clusterId === localCluster ? null : await findUnusedFirstVolume(existing, context);
  const copies = existing.filter(({ restoredFrom }) => restoredFrom?.clusterId === clusterId);
  const checked = copies.some((copy) => needsWriteCheck(copy, request))
    ? await describeCluster(context, clusterId)
    : [];
  const byId = new Map(checked.map((copy) => [copy.id, copy]));
  const ages = await compareCopies(
    copies.map((copy) => byId.get(copy.id) ?? copy),
    items,
    request,
    context,
  );
  const outdated = request.olderCopies === 'replace' ? findOutdated(copies, items, ages) : [];
  const leaving = new Set([unused, ...outdated.map(({ copy }) => copy)]);
  const staying = existing.filter((volume) => !leaving.has(volume));
  const inventory = new Inventory(request, localCluster, staying, ages);
  const compared = items.map((item) => inventory.compare(item));
  const resultsById = new Map(compared.map(({ result }) => [result.oldId, result]));
  for (const { copy, successor } of outdated)
    resultsById.get(successor.id)!.warnings.push(`the older copy would keep its data as '${asideNameOf(copy)}'`);
  const headers = new Map<string, Header>();
  await forEachBounded(compared, PARALLEL_REQUESTS, async ({ result }) => {
    context.signal.throwIfAborted();
    try {
      const header = await readHeader(context.target, result.backup);
      if (header === null) throw noSuchBackup(context.target, result.backup);
      headers.set(header.id, header);
      result.dataBytes = header.dataBytes;
      const [damage] = damageWarnings(header);
      if (result.state !== 'planned' || damage === undefined) return;
      if (request.acceptLoss) result.warnings.push(damage);
      else markFailed(result, `${damage}; --i-accept-loss restores it with the damage`);
    } catch (error) {
      if (!isUnreadable(error) && !hasCode(error, 'not-found', 'io-error')) throw error;
      if (result.state === 'planned') markFailed(result, error.message);
    }
  });
  const readable = compared.flatMap((item) => {
    const header = headers.get(item.result.backup);
    return header === undefined ? [] : { ...item, header };
  });
  return {
    localCluster,
    items: readable,
    outdated,
    results: compared.flatMap(({ isSelected, result }) => (isSelected ? result : [])),
    displaced: unused && planDisplacement(unused, readable, localCluster),
  };
}

function planDisplacement({ id, name }: VolumeDescription, items: readonly PlannedItem[], localCluster: string) {
  const item = items.filter(isPending).find(({ result }) => result.name === name);
  if (item === undefined) return null;
  const all = items.map(({ description }) => description);
  if (wasUnused(item.description, item.header, all)) {
    Object.assign(item.result, { state: 'present', id, newHandle: handleOf(localCluster, id) });
    return null;
  }
  const newName = `${name}-unused-${localCluster.slice(0, 8)}`;
  item.result.warnings.push(`the empty volume that had this name becomes '${newName}', and can be removed`);
  return { id, name: newName };
}

export function markFailed(result: RestoredItem, problem: string): void {
  result.state = 'failed';
  result.problem = problem;
}

/** With `copiesOf`, it returns only the volumes from that cluster, and finds out whether they were written. */
export async function describeCluster({ client, signal }: ClusterContext, copiesOf?: string): Promise<PresentVolume[]> {
  const all: PresentVolume[] = [];
  for (;;) {
    const query = { after: all.at(-1)?.name, ...(copiesOf && { copiesOf }) };
    const page = await client.request('describeVolumes', { query }, { signal });
    if (page.length === 0) return all;
    all.push(...page);
  }
}

/** Recognizes volumes by their identity, which no request can change, and never by a name or a label. */
class Inventory {
  private readonly clusterId: string;
  private readonly localCluster: string;
  private readonly keepsOlder: boolean;
  private readonly ages: ReadonlyMap<string, CopyAge>;
  private readonly originals = new Map<string, PresentVolume>();
  private readonly restored = new Map<string, PresentVolume>();
  /** The ids of the older copies that were set aside, by those of their sources. */
  private readonly seeds = new Map<string, string>();
  /** The volume names that exist or are planned. */
  private readonly names = new Set<string>();
  private readonly ganetiDisks = new Map<string | undefined, string>();

  constructor(
    { clusterId, olderCopies }: PlanRequest,
    localCluster: string,
    volumes: readonly PresentVolume[],
    ages: ReadonlyMap<string, CopyAge>,
  ) {
    this.clusterId = clusterId;
    this.localCluster = localCluster;
    this.keepsOlder = olderCopies === 'keep';
    this.ages = ages;
    // Among several copies, the last one that was not set aside counts.
    const inOrder = volumes.toSorted(
      (a, b) => Number(isSetAside(b)) - Number(isSetAside(a)) || Number(a.id) - Number(b.id),
    );
    for (const volume of inOrder) {
      const { id, kind, name, labels, restoredFrom } = volume;
      this.names.add(name);
      if (clusterId === localCluster) this.originals.set(id, volume);
      const age = ages.get(id);
      const isGone = isSetAside(volume) && (kind === 'snapshot' || (age?.isOlder === true && !age.isPromoted));
      if (restoredFrom?.clusterId === clusterId && !isGone) this.restored.set(restoredFrom.id, volume);
      if (restoredFrom?.clusterId === clusterId && isGone && kind === 'volume' && !(DOUBT_LABEL in labels))
        this.seeds.set(restoredFrom.id, id);
      if (GANETI_LABEL in labels) this.ganetiDisks.set(labels[GANETI_LABEL], name);
    }
  }

  /** Reserves the name of an item that will be restored. */
  compare({ backup, description, isSelected = true }: RestoreItem): Omit<PlannedItem, 'header'> {
    const { clusterId, localCluster } = this;
    const { id, name, kind } = description;
    const found = this.counterpartOf(description);
    const age = found === this.restored.get(id) ? this.ages.get(found?.id ?? '') : undefined;
    const isOlder = age?.isOlder === true && !age.isPromoted && !this.keepsOlder;
    const present = isOlder ? undefined : found;
    const state = present ? 'present' : isOlder || this.names.has(name) ? 'conflict' : 'planned';
    if (isSelected && state === 'planned') this.names.add(name);
    const warnings = present ? this.describeDifferences(present, description, age) : [];
    const problem = isOlder
      ? `${age.description}; --replace-older sets that aside, and --i-accept-loss keeps it`
      : 'another volume or snapshot has this name; rename it, and repeat the restore';
    let labels = restorableLabels(description.labels, clusterId === localCluster ? null : clusterId);
    const holder = this.ganetiDisks.get(labels[GANETI_LABEL]);
    if (state === 'planned' && holder !== undefined) {
      labels = filterLabels(labels, (key) => !isBinding(key));
      warnings.push(`its Ganeti labels were left out, because '${holder}' is that disk now`);
    }
    const result: PlannedResult = {
      name,
      kind,
      backup,
      state,
      problem: state === 'conflict' ? problem : null,
      ...(present && age?.description && { snapshotAt: age.snapshotAt ?? present.createdAt }),
      dataBytes: 0,
      oldId: id,
      id: present?.id ?? null,
      oldHandle: handleOf(clusterId, id),
      newHandle: present ? handleOf(localCluster, present.id) : null,
      claim: labels[CLAIM_LABEL] ?? null,
      lostRanges: [],
      warnings,
    };
    const seedId = state === 'planned' ? this.seeds.get(id) : undefined;
    const localId = present && !(DOUBT_LABEL in present.labels) ? present.id : (seedId ?? null);
    return { description: { ...description, labels }, isSelected, result, localId };
  }

  private describeDifferences(present: PresentVolume, { id, name, labels, access }: VolumeDescription, age?: CopyAge) {
    const account = labels[ACCOUNT_LABEL];
    const lacksGrants = access.some(({ client }) => !present.access.some((grant) => grant.client === client));
    return [
      present.name !== name && `it exists under the name '${present.name}'`,
      age?.description,
      account !== undefined && present.labels[ACCOUNT_LABEL] !== account && `it exists outside account '${account}'`,
      lacksGrants && 'it lacks access grants of the backup, and a restore changes no existing volume',
      present === this.restored.get(id) &&
        exceedsGrants(present.access, access) &&
        'it has grants that the backup lacks',
    ].flatMap((warning) => warning || []);
  }

  private counterpartOf({ id, kind, createdAt }: VolumeDescription): PresentVolume | undefined {
    const original = this.originals.get(id);
    // A cluster whose disks were rolled back uses the same ids again, but later.
    const found = original !== undefined && original.createdAt <= createdAt ? original : this.restored.get(id);
    return found?.kind === kind ? found : undefined;
  }
}
