/**
 * Removes the data beyond the end of a shrunk volume while it is served. Like the fencing scan, it acts as another
 * client, so the normal I/O path handles fencing, hot regions, the lease and the end of the ownership. Each function is
 * idempotent. No other operation may stop the volume during a call.
 */
import { ArchipelagoError, type Generation, settleAll } from '../../base/index.ts';
import { END, MISSING, type PagedTree } from '../../mapper/index.ts';
import { IO_FLUSH, IO_ZERO, type IoKind, VolumeIo } from '../device.ts';
import type { ServedVolume } from './served-volume.ts';

/** The blocks that one batch empties concurrently, and the entries that it examines. */
const BATCH_BLOCKS = 16;
const BATCH_ENTRIES = 4096;

class TruncationIo extends VolumeIo {
  readonly outcome = Promise.withResolvers<void>();
  /** Has passed already: waiting for free space would delay the volume's other operations. */
  override spaceDeadlineMs = Number.NEGATIVE_INFINITY;

  override done(error: ArchipelagoError | null): void {
    if (error === null) this.outcome.resolve();
    else this.outcome.reject(error);
  }

  override moved(): boolean {
    this.done(new ArchipelagoError('stale-epoch', 'the volume has a new owner', { hint: 'try again' }));
    return true;
  }
}

function submit(served: ServedVolume, kind: IoKind, offset: number, length: number): Promise<void> {
  const io = Object.assign(new TruncationIo(), { kind, offset, length });
  if (served.admits) served.submit(io);
  else io.moved();
  return io.outcome.promise;
}

/**
 * Trims a batch of the blocks from `first` on that are written in place, because GC skips the objects of the naming
 * generation. Returns the first block of the next batch, or `END`.
 */
export async function trimLiveBlocks(served: ServedVolume, first: number): Promise<number> {
  const { pages, map } = served;
  const batch: [index: number, generation: Generation][] = [];
  let index = first;
  try {
    for (let examined = 0; examined < BATCH_ENTRIES && batch.length < BATCH_BLOCKS; examined++, index++) {
      index = await pages.nextAllocated(index);
      if (index === END) break;
      const generation = await findOwnGeneration(pages, index);
      if (map.isLive(generation)) batch.push([index, generation]);
    }
  } catch (error) {
    // A damaged page beyond the end is dropped without being read.
    if (!(error instanceof ArchipelagoError && error.code === 'corrupt')) throw error;
    index = END;
  }
  await settleAll(batch.map((block) => trimBlock(served, ...block)));
  return index;
}

async function findOwnGeneration(pages: PagedTree, index: number): Promise<Generation> {
  while (pages.generationOf(index) === MISSING) await pages.load(index);
  return pages.entryOf(index)?.sources[0].generation ?? (0 as Generation);
}

async function trimBlock(served: ServedVolume, index: number, generation: Generation): Promise<void> {
  try {
    await submit(served, IO_ZERO, index * served.blockSizeBytes, served.blockSizeBytes);
  } catch (error) {
    // GC frees a damaged or unwritable object, and one of a previous owner that a full store cannot fence.
    const code = error instanceof ArchipelagoError && error.code;
    if (code !== 'corrupt' && code !== 'io-error' && !(code === 'no-space' && generation !== served.map.naming))
      throw error;
  }
}

/** Zeroes the last block beyond the end of the volume, and makes the whole truncation durable. */
export async function zeroTail(served: ServedVolume): Promise<void> {
  const { sizeBytes, blockSizeBytes, pages, map } = served;
  const start = sizeBytes % blockSizeBytes;
  if (start > 0) {
    const generation = await findOwnGeneration(pages, Math.floor(sizeBytes / blockSizeBytes));
    // Each failed append starts a journal segment, so retries on a full store must not get that far.
    if (generation !== 0 && !map.isLive(generation)) await map.store.expectFreeSpace?.(map.naming);
    await submit(served, IO_ZERO, sizeBytes, blockSizeBytes - start);
  }
  await submit(served, IO_FLUSH, 0, 0);
}
