/** The family of a volume: the tree of snapshots and clones that descend from one image or one empty volume. */
import type { FamilyMember, FamilyView } from '../../api/admin.ts';
import type { Input } from '../../api/handlers.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import { visitInSlices } from '../../cluster/slices.ts';
import type { VolumeRecord } from '../../registry/index.ts';
import { isInternal, isListed } from './filters.ts';

/** How many generations above and below the requested volume a response has. */
const MAX_GENERATIONS = 16;
/** How many children of one member a response has, besides an ancestor of the requested volume. */
const MAX_CHILDREN = 50;

/** A volume or snapshot, or the top of the tree, which stands for the image and has the id 0. */
interface Relative {
  readonly id: number;
  /** Null if it was removed, and for the top. */
  record: VolumeRecord | null;
  parent: Relative | null;
  readonly children: Relative[];
}

export async function volumeFamily(
  cluster: ClusterAccess,
  { name, query }: Input<'volumeFamily'>,
): Promise<FamilyView> {
  const record = await cluster.find(name);
  const { top, focus } = await linkRelatives(cluster.registry.sortedRecords(), record);
  const path: Relative[] = [];
  for (let relative: Relative | null = focus; relative !== null; relative = relative.parent) path.push(relative);
  // The top is no generation.
  const omittedAncestors = Math.max(0, path.length - 2 - MAX_GENERATIONS);
  const shownPath = omittedAncestors === 0 ? path : path.slice(0, MAX_GENERATIONS + 1);
  const shown = selectNearest(shownPath, query.limit + (omittedAncestors === 0 ? 1 : 0));
  const first = omittedAncestors === 0 ? shownChildren(top, shown) : shownPath.slice(-1);
  return {
    id: String(record.id),
    image: record.image ?? null,
    total: await countBelow(top, () => true),
    clones: await countBelow(focus, ({ kind }) => kind === 'volume'),
    roots: top.children.length,
    omittedAncestors,
    members: first.flatMap((relative) => membersFrom(relative, shown, 0)),
  };
}

/** Builds the trees of all records that have the image of `own`. The descendants of a removed member name it. */
async function linkRelatives(records: readonly VolumeRecord[], own: VolumeRecord) {
  const relatives = new Map<number, Relative>();
  const relativeOf = (id: number) => {
    let relative = relatives.get(id);
    if (relative === undefined) {
      relative = { id, record: null, parent: null, children: [] };
      relatives.set(id, relative);
    }
    return relative;
  };
  const add = (record: VolumeRecord) => {
    let child = relativeOf(record.id);
    child.record = record;
    for (const id of record.originId === null ? [] : [record.originId, ...(record.ancestorIds ?? [])]) {
      const parent = relativeOf(id);
      if (child.parent === null) link(parent, child);
      child = parent;
    }
  };
  add(own);
  await visitInSlices(records, (record) => record.image !== own.image || !isListed(record) || add(record));
  const focus = relativeOf(own.id);
  const top: Relative = { id: 0, record: null, parent: null, children: [] };
  if (own.image === undefined) link(top, rootOf(focus));
  else await visitInSlices([...relatives.values()], (relative) => relative.parent ?? link(top, relative));
  return { top, focus };
}

function link(parent: Relative, child: Relative): void {
  child.parent = parent;
  parent.children.push(child);
}

function rootOf(relative: Relative): Relative {
  let root = relative;
  while (root.parent !== null) root = root.parent;
  return root;
}

/** Returns `path`, which leads up from the requested volume, and its nearest relatives until there are `limit`. */
function selectNearest(path: readonly Relative[], limit: number): Set<Relative> {
  const shown = new Set(path);
  const queue = path.map((relative, height) => ({ relative, generation: -height }));
  for (const { relative, generation } of queue) {
    if (generation === MAX_GENERATIONS || shown.size >= limit) continue;
    for (const child of newest(relative.children)) {
      if (shown.has(child) || shown.size >= limit) continue;
      shown.add(child);
      queue.push({ relative: child, generation: generation + 1 });
    }
  }
  return shown;
}

/** Returns the newest children, newest first. A typed array sorts the ids of a large family several times faster. */
function newest(children: readonly Relative[]): Relative[] {
  const ids = new Float64Array(children.map(({ id }) => id)).sort();
  const oldestId = ids.at(-MAX_CHILDREN) ?? 0;
  return children.filter(({ id }) => id >= oldestId).sort((a, b) => b.id - a.id);
}

function shownChildren({ children }: Relative, shown: ReadonlySet<Relative>): Relative[] {
  return children.filter((child) => shown.has(child)).sort((a, b) => a.id - b.id);
}

function membersFrom(relative: Relative, shown: ReadonlySet<Relative>, depth: number): FamilyMember[] {
  const { id, record, parent, children } = relative;
  const member: FamilyMember = {
    id: String(id),
    parentId: parent?.id ? String(parent.id) : null,
    depth,
    children: children.length,
    kind: record === null ? 'removed' : record.kind === 'snapshot' ? 'snapshot' : 'volume',
    name: record?.name ?? null,
    size: record?.sizeBytes ?? null,
    owner: record?.owner?.node ?? null,
    createdAt: record?.createdAt ?? null,
    ...(record !== null && isInternal(record) && { internal: true }),
  };
  return [member, ...shownChildren(relative, shown).flatMap((child) => membersFrom(child, shown, depth + 1))];
}

/** Counts the existing descendants that pass a test. A chain may be too deep for recursion. */
async function countBelow(ancestor: Relative, test: (record: VolumeRecord) => boolean): Promise<number> {
  const queue = [...ancestor.children];
  let count = 0;
  await visitInSlices(queue, ({ record, children }) => {
    if (record !== null && test(record)) count++;
    for (const child of children) queue.push(child);
  });
  return count;
}
