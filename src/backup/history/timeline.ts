/**
 * Orders the manifests of a target without clocks (docs/design/adr/0053-backup-order.md). A cluster allocates the ids
 * of volumes and snapshots in ascending order, so the next free id is a logical time.
 */
import { z } from 'zod';
import { backupId } from '../../api/backups/views.ts';
import type { Header } from '../manifest.ts';
import { sha256 } from '../target/format.ts';

/** Times that differ by less may come from two nodes with ordinary clocks. */
export const CLOCK_TOLERANCE_MS = 60_000;
const MAX_FOLLOWED_RUNS = 500;
const MAX_RUN_MS = 86_400_000;

/** In the header field `catalog`. */
const catalogOrder = z.object({
  /** Exceeds that of all earlier catalogs of the cluster, because a run without volumes allocates no id. */
  sequence: z.int().min(1),
  /** Earlier runs that have neither ids nor a sequence, but a later date. */
  follows: z.array(backupId(z)),
});

interface Position {
  readonly nextId: number;
  readonly sequence: number;
  /** False if the position derives from the manifest's date. */
  readonly isKnown: boolean;
}

/** Every node and every leader derives the same id for a scheduled run. */
export const scheduledRunId = ({ id, run }: NonNullable<Header['schedule']>) => sha256(`${id}/${run}`).slice(0, 16);

export const runIdOf = ({ run, schedule }: Header) => run ?? (schedule && scheduledRunId(schedule));

export const isVolumeBackup = ({ part }: Header) => part === undefined;

export const isSharedPart = ({ part }: Header) => part === 'snapshot' || part === 'objects';

export const startMsOf = ({ createdAt }: Header) => Date.parse(createdAt);

/** Returns 0 for a manifest without a snapshot. */
const snapshotIdOf = ({ part = 'snapshot', snapshotId }: Header) =>
  part === 'snapshot' && /^\d{1,15}$/.test(snapshotId) ? Number(snapshotId) : 0;

/** Returns the highest id that the cluster had allocated, as far as these manifests show. */
export function lastIdOf(headers: readonly Header[]): number {
  return headers.reduce((last, header) => Math.max(last, snapshotIdOf(header), (header.nextVolumeId ?? 0) - 1), 0);
}

const orderOf = ({ part, catalog }: Header) => (part === 'catalog' ? catalogOrder.safeParse(catalog).data : undefined);

export class Timeline {
  /** Oldest first, by their start. Only dates interleave the manifests of different clusters. */
  readonly headers: Header[];
  private readonly positions = new Map<string, Position>();
  /** By cluster. Lower ids order nothing. */
  private readonly firstReliableIds = new Map<string, number>();
  /** The lowest id of each named snapshot, whose name and date survive a restore. */
  private readonly originalIds = new Map<string, number>();

  constructor(headers: readonly Header[]) {
    for (const header of headers.filter(({ snapshotName }) => snapshotName)) {
      const key = snapshotKeyOf(header);
      this.originalIds.set(key, Math.min(snapshotIdOf(header), this.originalIds.get(key) ?? Infinity));
    }
    const byDate = headers.toSorted((a, b) => startMsOf(a) - startMsOf(b) || a.id.localeCompare(b.id));
    for (const [clusterId, own] of Map.groupBy(byDate, (header) => header.clusterId)) {
      this.firstReliableIds.set(clusterId, firstReliableIdOf(own));
      this.place(own);
    }
    this.headers = sortEachCluster(byDate, (a, b) => this.compare(a, b));
  }

  /** Compares the starts of two manifests of one cluster. */
  compare(a: Header, b: Header): number {
    const [first, second] = [this.positions.get(a.id)!, this.positions.get(b.id)!];
    return first.nextId - second.nextId || first.sequence - second.sequence || startMsOf(a) - startMsOf(b);
  }

  /** Compares the instants that two backups or catalogs show. An old snapshot can have a recent backup. */
  compareData(a: Header, b: Header): number {
    return (a.clusterId === b.clusterId && this.instantOf(a) - this.instantOf(b)) || compareDates(a, b);
  }

  sortByData(headers: readonly Header[]): Header[] {
    return sortEachCluster(headers.toSorted(compareDates), (a, b) => this.compareData(a, b));
  }

  /** Returns false if only its date places the manifest. */
  isPlaced({ id }: Header): boolean {
    return this.positions.get(id)!.isKnown;
  }

  /** Version 0.5.0 did not record that, but the target may still have the original. */
  isRestoredSnapshot(header: Header): boolean {
    if (header.nextVolumeId !== undefined || !header.snapshotName) return header.isRestoredSnapshot === true;
    return snapshotIdOf(header) > this.originalIds.get(snapshotKeyOf(header))!;
  }

  /** Returns the fields that place a new catalog after all others of its cluster. */
  nextCatalogOrder({ clusterId, at }: { clusterId: string; at: string }): z.output<typeof catalogOrder> {
    const catalogs = this.headers.filter((header) => header.clusterId === clusterId && header.part === 'catalog');
    const misdated = catalogs.filter((each) => each.nextVolumeId === undefined && startMsOf(each) > Date.parse(at));
    return {
      sequence: 1 + catalogs.reduce((last, each) => Math.max(last, orderOf(each)?.sequence ?? 0), 0),
      follows: [...new Set(misdated.flatMap((each) => runIdOf(each) ?? []))].slice(-MAX_FOLLOWED_RUNS),
    };
  }

  private instantOf(header: Header): number {
    if (header.part === 'catalog') return Math.max(0, this.positions.get(header.id)!.nextId - 0.75);
    return this.isRestoredSnapshot(header) ? 0 : this.ifReliable(header, snapshotIdOf(header));
  }

  private ifReliable({ clusterId }: Header, id = 0): number {
    return id < this.firstReliableIds.get(clusterId)! ? 0 : id;
  }

  /** Places what has a position of its own, and then the rest: by its run, or else behind its predecessor by date. */
  private place(byDate: readonly Header[]): void {
    const { positions } = this;
    for (const header of byDate) {
      const snapshotId = hasOwnSnapshot(header) ? this.instantOf(header) : 0;
      const nextId = this.ifReliable(header, header.nextVolumeId) || (snapshotId && snapshotId + 1);
      if (nextId > 0) positions.set(header.id, { nextId, sequence: orderOf(header)?.sequence ?? 0, isKnown: true });
    }
    const placed = byDate.filter(({ id }) => positions.has(id)).sort((a, b) => this.compare(a, b));
    const runs = Map.groupBy(placed, runIdOf);
    const followers = new Map(
      placed.toReversed().flatMap((each) => (orderOf(each)?.follows ?? []).map((run) => [run, each] as const)),
    );
    let previous: Position = { nextId: 0, sequence: 0, isKnown: false };
    for (const header of byDate) {
      const run = positions.has(header.id) ? '' : (runIdOf(header) ?? '');
      previous = positions.get(header.id) ?? this.infer(header, runs.get(run), followers.get(run), previous);
      positions.set(header.id, previous);
    }
  }

  /** `ofRun` are the placed manifests of its run, and `follower` is the first catalog that names that run. */
  private infer(header: Header, ofRun: Header[] | undefined, follower: Header | undefined, previous: Position) {
    const positionOf = ({ id }: Header) => this.positions.get(id)!;
    if (ofRun === undefined) {
      if (follower !== undefined) return { ...positionOf(follower), sequence: positionOf(follower).sequence - 0.5 };
      const snapshotId = this.ifReliable(header, snapshotIdOf(header));
      return { ...previous, nextId: Math.max(previous.nextId, snapshotId && snapshotId + 1), isKnown: false };
    }
    const [first, last] = [positionOf(ofRun[0]!), positionOf(ofRun.at(-1)!)];
    if (header.part !== 'objects' && !finalCatalog.safeParse(header.catalog).success)
      return isVolumeBackup(ofRun[0]!) ? { ...first, nextId: first.nextId - 0.5 } : first;
    // Other backups may have started while the run stored its objects.
    const isLater = previous.nextId > last.nextId && startMsOf(header) - startMsOf(ofRun.at(-1)!) < MAX_RUN_MS;
    return header.part === 'catalog' && isLater ? { ...previous, isKnown: true } : last;
  }
}

const finalCatalog = z.object({ finishedAt: z.string() });

const snapshotKeyOf = ({ clusterId, snapshotAt, snapshotName }: Header) => `${clusterId} ${snapshotAt} ${snapshotName}`;

const compareDates = (a: Header, b: Header) => Date.parse(a.snapshotAt) - Date.parse(b.snapshotAt);

/** Version 0.4.0 did not record that, but its own snapshots are as old as their backups. */
function hasOwnSnapshot(header: Header): boolean {
  if (!isVolumeBackup(header)) return false;
  if (header.snapshotName !== undefined) return header.snapshotName === null;
  return header.schedule !== null || Math.abs(startMsOf(header) - Date.parse(header.snapshotAt)) < 1000;
}

/** A cluster whose disks were rolled back under version 0.5.0 or older has used ids twice. */
function firstReliableIdOf(headers: readonly Header[]): number {
  const reused = [...Map.groupBy(headers, snapshotIdOf)].flatMap(([id, same]) =>
    id > 0 && same.some(({ snapshotAt }) => snapshotAt !== same[0]!.snapshotAt) ? same : [],
  );
  if (reused.length === 0) return 0;
  return 1 + lastIdOf([...reused, ...headers.filter(({ nextVolumeId }) => nextVolumeId === undefined)]);
}

/** Each cluster keeps its places in the list. */
function sortEachCluster(headers: readonly Header[], compare: (a: Header, b: Header) => number): Header[] {
  const clusters = Map.groupBy(headers, ({ clusterId }) => clusterId);
  for (const own of clusters.values()) own.sort(compare).reverse();
  return headers.map(({ clusterId }) => clusters.get(clusterId)!.pop()!);
}
