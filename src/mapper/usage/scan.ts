/**
 * A space scan: measures what each volume and snapshot, and each group of them, uses alone and what it shares. It only
 * reads the store. If the store's items do not fit into memory, each of several passes covers a share of them.
 */
import { ArchipelagoError, temporaryKindOf, type VolumeId } from '../../base/index.ts';
import { logOf } from '../../registry/generations.ts';
import { isHidden, isMoveSnapshot, type VolumeRecord } from '../../registry/index.ts';
import { Inventory, InventoryOverflow, type StoreShare } from './inventory.ts';
import { type Footprint, UsageMarking, type UsageMarkingOptions } from './marking.ts';
import { type SpaceUsage, tally } from './tally.ts';

const MAX_PASSES = 1024;

export interface SpaceScanOptions extends UsageMarkingOptions {
  /** The label keys by whose values volumes and snapshots are grouped. */
  readonly labelKeys: readonly string[];
  readonly memoryBytes: number;
}

export interface VolumeSpace extends SpaceUsage {
  readonly id: VolumeId;
  readonly logId: VolumeId;
  /** True for the trash, the object index and the snapshots that it keeps. Their figures are 0. */
  readonly isHidden: boolean;
  /** True for an internal snapshot that counts with its volume. Its own figures are what its removal alone frees. */
  readonly countsWithVolume: boolean;
  /** Why the map cannot be read. The figures are too low then. */
  problem: string | null;
}

export interface GroupSpace extends SpaceUsage {
  /** Null for the volumes without the label. */
  readonly value: string | null;
  volumes: number;
  /** A member whose map cannot be read. */
  unreadableId: VolumeId | null;
}

/** Without `coversStore`, the last two figures are incomplete. */
export interface StoreSpace extends SpaceUsage {
  trashBytes: number;
  objectBytes: number;
  unreferencedBytes: number;
}

/** The lists are sorted by exclusive bytes, then by shared bytes, in descending order. */
export interface SpaceReport {
  readonly volumes: VolumeSpace[];
  /** In the order of `labelKeys`. */
  readonly groups: GroupSpace[][];
  readonly store: StoreSpace;
  /** False if the passes found different volumes. The figures then mix several states of the cluster. */
  readonly isConsistent: boolean;
}

export async function scanSpace(options: SpaceScanOptions): Promise<SpaceReport> {
  const totals = new Totals(options.labelKeys);
  const shares: StoreShare[] = [{ divisor: 1, remainder: 0 }];
  for (let share = shares.pop(); share !== undefined; share = shares.pop()) {
    const inventory = new Inventory(share, options.memoryBytes);
    try {
      const footprints = await new UsageMarking(options, inventory).run();
      const report = (done: number, total: number) => options.report({ done, total, unit: 'blocks' });
      totals.add(footprints, await inventory.measure(options.meter, report));
    } catch (error) {
      if (!(error instanceof InventoryOverflow)) throw error;
      shares.push(...halvesOf(share));
    }
  }
  return totals.report();
}

function halvesOf({ divisor, remainder }: StoreShare): StoreShare[] {
  if (divisor < MAX_PASSES)
    return [remainder, remainder + divisor].map((each) => ({ divisor: 2 * divisor, remainder: each }));
  throw new ArchipelagoError('no-space', 'the maps are too large for the memory of a space scan', {
    hint: 'raise gc.memoryBytes in node.toml',
  });
}

/** The sums over all passes. */
class Totals {
  private readonly volumes = new Map<VolumeId, VolumeSpace>();
  private readonly groupings: Map<string, Map<string | null, GroupSpace>>;
  private readonly store: StoreSpace = {
    exclusiveBytes: 0,
    sharedBytes: 0,
    trashBytes: 0,
    objectBytes: 0,
    unreferencedBytes: 0,
  };
  private isFirstPass = true;
  private isConsistent = true;

  constructor(labelKeys: readonly string[]) {
    this.groupings = new Map(labelKeys.map((key) => [key, new Map()]));
  }

  add(footprints: readonly Footprint[], sizes: Float64Array): void {
    const internal = findInternalSnapshots(footprints);
    const units = mergeIntoVolumes(footprints, internal);
    const visible = units.filter(({ record }) => !isHidden(record.name));
    const ofTrash = units.flatMap(({ record, sets }) => (record.trashed ? sets : []));
    const ofObjects = units.flatMap(({ record, sets }) => (isHidden(record.name) && !record.trashed ? sets : []));
    const others = [ofTrash, ofObjects];
    this.addRecords(footprints, internal);
    if (internal.size > 0) this.addInternal(footprints, internal, sizes);
    const { groups, sharedBytes, unusedBytes } = tally([...visible.map(({ sets }) => sets), ...others], sizes);
    for (const [place, { record, problem }] of visible.entries()) {
      const volume = this.volumes.get(logOf(record))!;
      addUsage(volume, groups[place]!);
      volume.problem ??= problem;
      this.store.exclusiveBytes += groups[place]!.exclusiveBytes;
    }
    this.store.sharedBytes += sharedBytes;
    this.store.trashBytes += groups.at(-2)!.exclusiveBytes;
    this.store.objectBytes += groups.at(-1)!.exclusiveBytes;
    this.store.unreferencedBytes += unusedBytes;
    for (const [key, totals] of this.groupings) {
      const members = [...Map.groupBy(visible, ({ record }) => labelOf(record, key))];
      const usages = tally([...members.map(([, each]) => each.flatMap(({ sets }) => sets)), ...others], sizes).groups;
      for (const [place, [value, each]] of members.entries()) {
        const total = totals.get(value) ?? { value, volumes: 0, exclusiveBytes: 0, sharedBytes: 0, unreadableId: null };
        totals.set(value, total);
        addUsage(total, usages[place]!);
        total.volumes = each.length;
        total.unreadableId ??= each.find(({ problem }) => problem !== null)?.record.id ?? null;
      }
    }
  }

  private addInternal(footprints: readonly Footprint[], internal: ReadonlySet<Footprint>, sizes: Float64Array): void {
    const { groups } = tally(
      footprints.map(({ sets }) => sets),
      sizes,
    );
    for (const [place, footprint] of footprints.entries())
      if (internal.has(footprint)) addUsage(this.volumes.get(logOf(footprint.record))!, groups[place]!);
  }

  private addRecords(footprints: readonly Footprint[], internal: ReadonlySet<Footprint>): void {
    const { volumes } = this;
    const isSame =
      footprints.length === volumes.size &&
      footprints.every(({ record }) => volumes.get(logOf(record))?.isHidden === isHidden(record.name));
    this.isConsistent &&= this.isFirstPass || isSame;
    this.isFirstPass = false;
    for (const footprint of footprints) {
      const { record, problem } = footprint;
      const [id, logId] = [record.id, logOf(record)];
      const flags = { isHidden: isHidden(record.name), countsWithVolume: internal.has(footprint) };
      const empty = { id, logId, ...flags, exclusiveBytes: 0, sharedBytes: 0, problem };
      const volume = volumes.get(logId) ?? empty;
      volume.problem ??= problem;
      volumes.set(logId, volume);
    }
  }

  report(): SpaceReport {
    const { store, isConsistent } = this;
    const groups = [...this.groupings.values()].map((totals) => [...totals.values()].sort(largestFirst));
    const volumes = [...this.volumes.values()].sort((a, b) => largestFirst(a, b) || a.id - b.id);
    return { volumes, groups, store, isConsistent };
  }
}

/** Returns the snapshots that backups and exports have taken for their own use. None outlasts its volume. */
function findInternalSnapshots(footprints: readonly Footprint[]): Set<Footprint> {
  const ids = new Set<VolumeId | null>(footprints.map(({ record }) => record.id));
  const isInternal = ({ record }: Footprint) => {
    const kind = temporaryKindOf(record);
    return (kind === 'backup' || kind === 'export') && !record.protected && !record.trashed && ids.has(record.originId);
  };
  return new Set(footprints.filter(isInternal));
}

/**
 * Returns the other footprints, in which each volume has the sets of its internal snapshots too. That includes the
 * hidden snapshot of its move. What only such a snapshot of an ended move keeps is garbage.
 */
function mergeIntoVolumes(footprints: readonly Footprint[], internal: ReadonlySet<Footprint>): Footprint[] {
  const byVolume = Map.groupBy(internal, ({ record }) => record.originId);
  const ofMoves = footprints.filter(({ record }) => isMoveSnapshot(record.name));
  return footprints.flatMap((footprint) => {
    const { id, name, move } = footprint.record;
    if (internal.has(footprint) || isMoveSnapshot(name)) return [];
    const snapshots = [...(byVolume.get(id) ?? []), ...ofMoves.filter(({ record }) => record.id === move?.snapshotId)];
    if (snapshots.length === 0) return footprint;
    const parts = [footprint, ...snapshots];
    const problem = parts.find((part) => part.problem !== null)?.problem ?? null;
    return { ...footprint, sets: parts.flatMap(({ sets }) => sets), problem };
  });
}

/** A key may be the name of a property of `Object.prototype`. */
function labelOf({ labels }: VolumeRecord, key: string): string | null {
  return Object.hasOwn(labels, key) ? labels[key]! : null;
}

function addUsage(total: SpaceUsage, { exclusiveBytes, sharedBytes }: SpaceUsage): void {
  total.exclusiveBytes += exclusiveBytes;
  total.sharedBytes += sharedBytes;
}

function largestFirst(a: SpaceUsage, b: SpaceUsage): number {
  return b.exclusiveBytes - a.exclusiveBytes || b.sharedBytes - a.sharedBytes;
}
