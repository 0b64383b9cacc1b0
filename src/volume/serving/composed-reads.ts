/**
 * Reads of a block that has several sources, with one store operation for each. The caller must have locked the range,
 * which keeps those sources in the entry. A read that fails ends only after all of its operations have.
 */
import { BufferPool, EMPTY, settleAll } from '../../base/index.ts';
import { type BlockObject, mayBeBadSector, type ObjectRange, storeCall } from '../../blocker/index.ts';
import { type BlockEntry, type Extent, extentsOf } from '../../mapper/index.ts';
import { type KnownDamage, knownDamageError, rescueRange } from './known-damage.ts';

/** Shared by all volumes. A new buffer for each request would cause frequent full garbage collections. */
export const copyBuffers = new BufferPool();

export interface ComposedBlock {
  readonly entry: BlockEntry;
  readonly sources: readonly BlockObject[];
  readonly damage?: KnownDamage;
}

/** A range of the block in bytes, and the position of the source to read it from. */
interface ByteExtent {
  readonly source: number;
  readonly start: number;
  readonly end: number;
}

interface SourceRange extends ObjectRange {
  readonly source: number;
}

/**
 * Fills `into` with the block's bytes from `start` on. A source that holds most of them is read in one request, and the
 * others are copied over its gaps: that costs less than a transfer for each of its extents.
 *
 * By default the read counts as a scan: a copy for a write must not displace what guests read from the disk cache.
 */
export async function readComposed(
  block: ComposedBlock,
  start: number,
  into: Uint8Array,
  unitBytes: number,
  isScan = true,
): Promise<void> {
  if (into.byteLength === 0) return;
  const extents = byteExtentsOf(block.entry, start, start + into.byteLength, unitBytes);
  const span = findDominantSpan(extents, into.byteLength);
  const isInSpan = (extent: ByteExtent) => span !== null && extent.start >= span.start && extent.end <= span.end;
  const others = extents.filter(({ source }) => source !== span?.source);
  const overlayBytes = others.reduce((sum, extent) => sum + (isInSpan(extent) ? extent.end - extent.start : 0), 0);
  const buffer = overlayBytes > 0 ? copyBuffers.take(overlayBytes) : EMPTY;
  const overlays: ObjectRange[] = [];
  let usedBytes = 0;
  const inPlace = ({ source, start: offset, end }: ByteExtent) => ({
    source,
    offset,
    bytes: into.subarray(offset - start, end - start),
  });
  const ranges = (span === null ? others : [span, ...others]).map((extent) => {
    if (extent === span || !isInSpan(extent)) return inPlace(extent);
    const { source, start: offset, end } = extent;
    const overlay = { source, offset, bytes: buffer.subarray(usedBytes, usedBytes + end - offset) };
    usedBytes += end - offset;
    overlays.push(overlay);
    return overlay;
  });
  try {
    await readSources(block, ranges, isScan);
    for (const { offset, bytes } of overlays) into.set(bytes, offset - start);
  } catch (error) {
    if (overlayBytes === 0 || !mayBeBadSector(error)) throw error;
    // The error may lie in a gap, which the volume has overwritten.
    await readSources(block, extents.map(inPlace), isScan);
  } finally {
    copyBuffers.release(buffer);
  }
}

function byteExtentsOf(entry: BlockEntry, start: number, end: number, unitBytes: number): ByteExtent[] {
  return extentsOf(entry, Math.floor(start / unitBytes), Math.ceil(end / unitBytes)).map((extent) => ({
    source: extent.source,
    start: Math.max(start, extent.first * unitBytes),
    end: Math.min(end, extent.end * unitBytes),
  }));
}

/** Returns the range from the first to the last extent of the source that has more than half of the bytes, if any. */
function findDominantSpan(extents: readonly ByteExtent[], totalBytes: number): ByteExtent | null {
  const sizes: number[] = [];
  for (const { source, start, end } of extents) sizes[source] = (sizes[source] ?? 0) + end - start;
  const source = sizes.findIndex((bytes) => bytes > totalBytes / 2);
  const own = extents.filter((extent) => extent.source === source);
  return source < 0 ? null : { source, start: own[0]!.start, end: own.at(-1)!.end };
}

/** Returns the content of ascending extents of the block's entry, for a copy that no guest has requested. */
export async function readExtents(
  block: ComposedBlock,
  extents: readonly Extent[],
  unitBytes: number,
): Promise<ObjectRange[]> {
  const buffer = new Uint8Array(extents.reduce((sum, { first, end }) => sum + end - first, 0) * unitBytes);
  let usedBytes = 0;
  const ranges = extents.map(({ source, first, end }) => {
    const bytes = buffer.subarray(usedBytes, usedBytes + (end - first) * unitBytes);
    usedBytes += bytes.byteLength;
    return { source, offset: first * unitBytes, bytes };
  });
  await readSources(block, ranges, true);
  return ranges;
}

/** The ranges of each source must ascend. */
function readSources({ sources, damage }: ComposedBlock, all: readonly SourceRange[], isScan: boolean): Promise<void> {
  const reads: Promise<void>[] = [];
  for (const [source, ranges] of Map.groupBy(all, (range) => range.source)) {
    const object = sources[source]!;
    if (damage?.has(object)) {
      if (damage.isRescue) reads.push(...ranges.map((range) => rescueRange(object, range)));
      else reads.push(Promise.reject(knownDamageError(object)));
      continue;
    }
    const { offset, bytes } = ranges[0]!;
    reads.push(
      storeCall(
        (waiter) => (ranges.length > 1 ? object.readRanges(ranges, waiter) : object.read(offset, bytes, waiter)),
        isScan,
      ),
    );
  }
  return settleAll(reads);
}
