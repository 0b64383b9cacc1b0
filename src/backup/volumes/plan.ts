/** Compares the items of a restore with the volumes that the cluster has. */
import type { RestoredItem } from '../../api/backups/restore-views.ts';
import type { VolumeDescription } from '../../api/volumes/descriptions.ts';
import { ACCOUNT_LABEL, CLAIM_LABEL, DOUBT_LABEL, forEachBounded, GANETI_LABEL } from '../../base/index.ts';
import { type ClusterContext, PARALLEL_REQUESTS } from '../context.ts';
import { type Header, readHeader } from '../manifest.ts';
import { damageWarnings } from '../source-damage.ts';
import { hasCode, isUnreadable, noSuchBackup } from '../target/errors.ts';
import { findUnusedFirstVolume, wasUnused } from './first-volume.ts';
import type { RestoreItem } from './items.ts';
import { filterLabels, handleOf, isBinding, restorableLabels } from './labels.ts';

export interface PlannedItem {
  /** With the labels that it will get. */
  readonly description: VolumeDescription;
  readonly header: Header;
  readonly isSelected: boolean;
  /** The restore updates it. */
  readonly result: RestoredItem;
  /** The id of its counterpart in this cluster, once there is one that can be cloned. */
  localId: string | null;
}

export const isPending = (item: PlannedItem | null): item is PlannedItem & { isSelected: true } =>
  item?.isSelected === true && item.result.state === 'planned';

export interface RestorePlan {
  readonly localCluster: string;
  /** Those with a readable header, in the order of the request. */
  readonly items: readonly PlannedItem[];
  /** One for each selected item. */
  readonly results: RestoredItem[];
  /** The unused first volume and its new name, if an item needs the old one. A removal could lose a late write. */
  readonly displaced: { readonly id: string; readonly name: string } | null;
}

/** Changes nothing. */
export async function planRestore(
  clusterId: string,
  items: readonly RestoreItem[],
  context: ClusterContext,
): Promise<RestorePlan> {
  const { clusterId: localCluster } = await context.client.request('identity');
  const existing = await describeCluster(context);
  const unused = clusterId === localCluster ? null : await findUnusedFirstVolume(existing, context);
  const inventory = new Inventory(
    clusterId,
    localCluster,
    existing.filter((volume) => volume !== unused),
  );
  const compared = items.map((item) => inventory.compare(item));
  const headers = new Map<string, Header>();
  await forEachBounded(compared, PARALLEL_REQUESTS, async ({ result }) => {
    context.signal.throwIfAborted();
    try {
      const header = await readHeader(context.target, result.backup);
      if (header === null) throw noSuchBackup(context.target, result.backup);
      headers.set(header.id, header);
      result.dataBytes = header.dataBytes;
      if (result.state === 'planned') result.warnings.push(...damageWarnings(header));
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

export async function describeCluster({ client, signal }: ClusterContext): Promise<VolumeDescription[]> {
  const all: VolumeDescription[] = [];
  for (;;) {
    const query = { after: all.at(-1)?.name };
    const page = await client.request('describeVolumes', { query }, { signal });
    if (page.length === 0) return all;
    all.push(...page);
  }
}

/** Recognizes volumes by their identity, which no request can change, and never by a name or a label. */
class Inventory {
  private readonly clusterId: string;
  private readonly localCluster: string;
  private readonly originals = new Map<string, VolumeDescription>();
  private readonly restored = new Map<string, VolumeDescription>();
  /** Those that exist, and those that are planned. */
  private readonly names = new Set<string>();
  private readonly ganetiDisks = new Map<string | undefined, string>();

  constructor(clusterId: string, localCluster: string, volumes: readonly VolumeDescription[]) {
    this.clusterId = clusterId;
    this.localCluster = localCluster;
    for (const volume of volumes) {
      const { id, name, labels, restoredFrom } = volume;
      this.names.add(name);
      if (clusterId === localCluster) this.originals.set(id, volume);
      if (restoredFrom?.clusterId === clusterId) this.restored.set(restoredFrom.id, volume);
      if (GANETI_LABEL in labels) this.ganetiDisks.set(labels[GANETI_LABEL], name);
    }
  }

  /** Reserves the name of an item that will be restored. */
  compare({ backup, description, isSelected = true }: RestoreItem): Omit<PlannedItem, 'header'> {
    const { clusterId, localCluster } = this;
    const { id, name, kind } = description;
    const present = this.counterpartOf(description);
    const state = present ? 'present' : this.names.has(name) ? 'conflict' : 'planned';
    if (isSelected && state === 'planned') this.names.add(name);
    const warnings: string[] = [];
    if (present && present.name !== name) warnings.push(`it exists under the name '${present.name}'`);
    if (present && kind === 'volume' && present === this.restored.get(id) && present.restoredFrom!.backup !== backup)
      warnings.push(`it was restored from another backup, ${present.restoredFrom!.backup}`);
    const account = description.labels[ACCOUNT_LABEL];
    if (present && account !== undefined && present.labels[ACCOUNT_LABEL] !== account)
      warnings.push(`it exists outside account '${account}'`);
    if (present && description.access.some(({ client }) => !present.access.some((grant) => grant.client === client)))
      warnings.push('it lacks access grants of the backup, and a restore changes no existing volume');
    let labels = restorableLabels(description.labels, clusterId === localCluster ? null : clusterId);
    const holder = this.ganetiDisks.get(labels[GANETI_LABEL]);
    if (state === 'planned' && holder !== undefined) {
      labels = filterLabels(labels, (key) => !isBinding(key));
      warnings.push(`its Ganeti labels were left out, because '${holder}' is that disk now`);
    }
    const result: RestoredItem = {
      name,
      kind,
      backup,
      state,
      problem:
        state === 'conflict' ? 'another volume or snapshot has this name; rename it, and repeat the restore' : null,
      dataBytes: 0,
      oldId: id,
      id: present?.id ?? null,
      oldHandle: handleOf(clusterId, id),
      newHandle: present ? handleOf(localCluster, present.id) : null,
      claim: labels[CLAIM_LABEL] ?? null,
      lostRanges: [],
      warnings,
    };
    const localId = present && !(DOUBT_LABEL in present.labels) ? present.id : null;
    return { description: { ...description, labels }, isSelected, result, localId };
  }

  private counterpartOf({ id, kind, createdAt }: VolumeDescription): VolumeDescription | undefined {
    const original = this.originals.get(id);
    // A cluster whose disks were rolled back uses the same ids again, but later.
    const found = original !== undefined && original.createdAt <= createdAt ? original : this.restored.get(id);
    return found?.kind === kind ? found : undefined;
  }
}
