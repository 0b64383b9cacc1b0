/** Reads a snapshot sequentially, for callers that need a byte stream rather than a block device. */
import { type ArchipelagoError, readAhead, type SpareReads } from '../../base/index.ts';
import type { BlockStore } from '../../blocker/index.ts';
import { type PageCache, PagedTree } from '../../mapper/index.ts';
import type { VolumeRecord } from '../../registry/index.ts';
import { VolumeIo } from '../device.ts';
import type { KnownDamage } from '../serving/known-damage.ts';
import { ServedVolume } from '../serving/served-volume.ts';

const PIECE_BYTES = 1 << 20;

interface SnapshotSource {
  readonly blockStore: BlockStore;
  readonly pageCache: PageCache;
  readonly spareReads?: SpareReads;
  /** A verification omits it, because it must read damaged blocks too. */
  readonly knownDamage?: KnownDamage;
}

/** Yields the bytes from `start` (inclusive) to `end` (exclusive). */
export async function* readSnapshot(
  { root, sizeBytes, blockSizeBytes }: Pick<VolumeRecord, 'root' | 'sizeBytes' | 'blockSizeBytes'>,
  { blockStore, pageCache, spareReads, knownDamage: damage }: SnapshotSource,
  start: number,
  end: number,
): AsyncGenerator<Uint8Array> {
  const pages = new PagedTree(blockStore, root, pageCache);
  const served = new ServedVolume({ blockStore, pages, owned: null, sizeBytes, blockSizeBytes, damage });
  const plan = (offset: number) => {
    const length = Math.min(PIECE_BYTES - (offset % PIECE_BYTES), end - offset);
    return { length, read: () => Piece.read(served, offset, length) };
  };
  try {
    yield* readAhead(start, end, plan, spareReads);
  } finally {
    served.forgetBlocks();
    pages.close();
  }
}

class Piece extends VolumeIo {
  private readonly ended: (error: ArchipelagoError | null) => void;

  private constructor(offset: number, length: number, ended: (error: ArchipelagoError | null) => void) {
    super();
    this.offset = offset;
    this.length = length;
    this.data = Buffer.allocUnsafe(length);
    this.ended = ended;
  }

  static read(served: ServedVolume, offset: number, length: number): Promise<Uint8Array> {
    return new Promise((resolve, reject) => {
      const piece: Piece = new Piece(offset, length, (error) => (error === null ? resolve(piece.data) : reject(error)));
      served.submit(piece);
    });
  }

  override done(error: ArchipelagoError | null): void {
    this.ended(error);
  }
}
