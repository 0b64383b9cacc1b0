/**
 * Finds the allocated extents of a volume from its map and its write log: a block with an entry or with logged data is
 * data, even if parts of it read as zeros, and any other is a hole. No block object is read or fenced.
 */
import { ArchipelagoError, type PageRef, Windows } from '../../base/index.ts';
import { END, type PagedTree, SUB_BLOCKS } from '../../mapper/index.ts';
import { type Extent, VolumeIo } from '../device.ts';
import { mapTurns, SCANS_AT_ONCE } from '../map-turns.ts';
import type { Range } from '../write-log/frames.ts';
import { compareAt } from './changed-ranges.ts';

/** Maximum entries that one call visits, so that other calls get their turn. The caller requests the rest. */
const MAX_ENTRIES = 4096;
const MAX_COMPARISONS = 1024;
/** A call that visits no more entries than this waits for nothing. */
export const UNPACED_ENTRIES = 16;
export const ENTRIES_PER_TURN = 512;
export const COMPARISONS_PER_TURN = 128;

const scans = new Windows<ScannedVolume>(() => SCANS_AT_ONCE);

export interface ScannedVolume {
  readonly pages: PagedTree;
  readonly sizeBytes: number;
  readonly blockSizeBytes: number;
  readonly admits: boolean;
  readonly writeLog?: { dirtyIn(range: Range, isExact: boolean): Range[] } | null;
  respondEmpty(io: VolumeIo): void;
}

/** The volume is stopped or has moved, so the caller must retry at the current owner. */
export function notServedNow(): ArchipelagoError {
  return new ArchipelagoError('stale-epoch', 'the volume is not served here now');
}

/** A request without a range. Like any other, it completes only while the ownership holds. */
class OwnershipProbe extends VolumeIo {
  readonly result = Promise.withResolvers<void>();

  override done(error: ArchipelagoError | null): void {
    if (error === null) this.result.resolve();
    else this.result.reject(error);
  }

  override moved(): boolean {
    this.result.reject(notServedNow());
    return true;
  }
}

/** Collects extents, joining adjacent ones with the same state. */
class Extents {
  readonly list: { lengthBytes: number; allocated: boolean }[] = [];
  private readonly max: number;

  constructor(max: number) {
    this.max = max;
  }

  /** Returns false if the extent would exceed the maximum count. */
  add(lengthBytes: number, allocated: boolean): boolean {
    const last = this.list.at(-1);
    if (last?.allocated === allocated) last.lengthBytes += lengthBytes;
    else if (this.list.length === this.max) return false;
    else this.list.push({ lengthBytes, allocated });
    return true;
  }
}

/** See `Device.extents`. Rejects with `stale-epoch` if the volume is no longer served here. */
export async function findExtents(
  volume: ScannedVolume,
  offsetBytes: number,
  lengthBytes: number,
  maxExtents: number,
  base: PageRef | null = null,
): Promise<Extent[]> {
  const end = Math.min(offsetBytes + lengthBytes, volume.sizeBytes);
  // It must be taken first: data may go home after the scan has passed its block.
  const logged = volume.writeLog?.dirtyIn({ offset: offsetBytes, length: end - offsetBytes }, base !== null) ?? [];
  try {
    const mapped = await (base === null
      ? scan(volume, offsetBytes, end, maxExtents)
      : scans.run(volume, () => {
          const basePages = volume.pages.openOther(base);
          return scanChanges(volume, basePages, offsetBytes, end, maxExtents).finally(() => basePages.close());
        }));
    if (logged.length === 0) return mapped;
    return withAllocated(mapped, offsetBytes, logged, volume.blockSizeBytes / SUB_BLOCKS, maxExtents);
  } finally {
    // This validates an error too: the successor of a paused owner may have superseded pages, and GC removed them.
    await confirmOwnership(volume);
  }
}

/** Marks ascending `ranges`, widened to multiples of `unitBytes`, as allocated in the extents from `start` on. */
function withAllocated(
  extents: readonly Extent[],
  start: number,
  ranges: readonly Range[],
  unitBytes: number,
  maxExtents: number,
): Extent[] {
  const found = new Extents(maxExtents);
  const edges = ranges.map(({ offset, length }) => ({
    from: Math.floor(offset / unitBytes) * unitBytes,
    to: Math.ceil((offset + length) / unitBytes) * unitBytes,
  }));
  let at = start;
  let next = 0;
  for (const { lengthBytes, allocated } of extents) {
    for (const end = at + lengthBytes; at < end; ) {
      while (next < edges.length && edges[next]!.to <= at) next++;
      const { from, to } = edges[next] ?? { from: end, to: end };
      const until = Math.min(end, from <= at ? to : from);
      if (!found.add(until - at, allocated || from <= at)) return found.list;
      at = until;
    }
  }
  return found.list;
}

async function scan(volume: ScannedVolume, start: number, end: number, maxExtents: number): Promise<Extent[]> {
  const found = new Extents(maxExtents);
  let at = await scanEntries(volume, found, start, end, UNPACED_ENTRIES);
  if (at >= end) return found.list;
  return scans.run(volume, async () => {
    for (let left = MAX_ENTRIES - UNPACED_ENTRIES; at < end && left > 0; left -= ENTRIES_PER_TURN) {
      await takeTurn(volume);
      at = await scanEntries(volume, found, at, end, Math.min(left, ENTRIES_PER_TURN));
    }
    return found.list;
  });
}

/** Returns the offset at which the scan continues, or `end` if `found` is full. */
async function scanEntries(volume: ScannedVolume, found: Extents, start: number, end: number, maxEntries: number) {
  const { blockSizeBytes, pages } = volume;
  let at = start;
  for (let entries = 0; at < end && entries < maxEntries; ) {
    const index = Math.floor(at / blockSizeBytes);
    const next = await pages.nextAllocated(index);
    const allocated = next === index;
    const to = next === END ? end : Math.min(end, (allocated ? index + 1 : next) * blockSizeBytes);
    if (!found.add(to - at, allocated)) return end;
    if (allocated) entries++;
    at = to;
  }
  return at;
}

async function takeTurn(volume: ScannedVolume): Promise<void> {
  await mapTurns.next();
  if (!volume.admits) throw notServedNow();
}

async function scanChanges(
  volume: ScannedVolume,
  base: PagedTree,
  start: number,
  end: number,
  maxExtents: number,
): Promise<Extent[]> {
  const { blockSizeBytes, pages } = volume;
  const found = new Extents(maxExtents);
  for (let at = start, comparisons = 0; at < end && comparisons < MAX_COMPARISONS; comparisons++) {
    if (comparisons % COMPARISONS_PER_TURN === 0) await takeTurn(volume);
    for (const run of await compareAt(pages, base, Math.floor(at / blockSizeBytes))) {
      const to = Math.min(end, run.end * (blockSizeBytes / SUB_BLOCKS));
      if (to <= at) continue;
      if (!found.add(to - at, run.isChanged)) return found.list;
      at = to;
    }
  }
  return found.list;
}

export function confirmOwnership(volume: ScannedVolume): Promise<void> {
  if (!volume.admits) throw notServedNow();
  const probe = new OwnershipProbe();
  volume.respondEmpty(probe);
  return probe.result.promise;
}
