/** Random access to the data of one backup, with read-ahead. */
import { ArchipelagoError, BoundedMap, settleAll } from '../../base/index.ts';
import type { ChunkCache } from '../chunks/cache.ts';
import type { SourceRange } from '../layers/overlay.ts';
import type { Header, Manifest } from '../manifest.ts';
import { sourceRangesIn } from '../volumes/reading.ts';

/** At most half of the requests and bytes in flight, so that a client's read does not queue behind read-ahead. */
const READ_AHEAD = { chunks: 32, bytes: 32 * 1024 ** 2 };
const TRACKED_CHUNKS = 128;

export class BackupDisk {
  readonly header: Header;
  readonly sizeBytes: number;
  private readonly manifest: Manifest;
  private readonly table: Manifest['table'];
  private readonly cache: ChunkCache;
  private readonly damagedBlocks: readonly number[];
  private readonly maxAheadChunks: number;
  /** For each recently read chunk, the number of consecutive chunks before it that were read too. */
  private readonly streaks = new BoundedMap<number, number>(TRACKED_CHUNKS);
  private readonly prefetching = new Set<number>();

  /** Reads of the `damagedBlocks` fail. */
  constructor(manifest: Manifest, cache: ChunkCache, damagedBlocks: readonly number[] = []) {
    const { header, table } = manifest;
    this.manifest = manifest;
    this.header = header;
    this.sizeBytes = header.size;
    this.table = table;
    this.cache = cache;
    this.damagedBlocks = damagedBlocks;
    this.maxAheadChunks = Math.min(READ_AHEAD.chunks, Math.ceil(READ_AHEAD.bytes / header.chunkSize));
  }

  /** Throws `corrupt` if the range has a damaged or missing chunk. Never changes `into` after it has settled. */
  async read(offsetBytes: number, into: Uint8Array): Promise<void> {
    const damagedAt = this.findDamage(offsetBytes, offsetBytes + into.length);
    if (damagedAt !== null) {
      const message = `cannot read backup ${this.header.id} at offset ${damagedAt}: it was damaged in the cluster`;
      throw new ArchipelagoError('corrupt', message, { hint: 'use an earlier backup, or add --i-accept-loss' });
    }
    const parts = [...this.split(offsetBytes, into.length)];
    const reads = parts.map(async ({ index, start, end }) => {
      const copies = (await sourceRangesIn(this.manifest, index, start, end)).map(async (range) => {
        const part = into.subarray(range.offset - offsetBytes).subarray(0, range.length);
        if (range.hash === null) part.fill(0);
        else (await this.readSource(range.hash, range)).copy(part, 0, range.sourceOffset);
      });
      await settleAll(copies);
    });
    for (const { index } of parts) this.readAhead(index);
    await settleAll(reads);
  }

  /** Makes no request: the manifest lists every chunk that has data. */
  extents(offsetBytes: number, lengthBytes: number, maxExtents: number) {
    const extents: { lengthBytes: number; allocated: boolean }[] = [];
    for (const { index, start, end } of this.split(offsetBytes, lengthBytes)) {
      // A client would not read a damaged block that is reported as a hole.
      const [last, allocated] = [extents.at(-1), this.table.has(index) || this.findDamage(start, end) !== null];
      if (last?.allocated === allocated) last.lengthBytes += end - start;
      else if (extents.length < maxExtents) extents.push({ lengthBytes: end - start, allocated });
      else break;
    }
    return extents;
  }

  /** Returns the offset of a damaged block that overlaps the range, or null. */
  private findDamage(start: number, end: number): number | null {
    const { blockSize } = this.header;
    const block = this.damagedBlocks.find((each) => each * blockSize < end && start < (each + 1) * blockSize);
    return block === undefined ? null : block * blockSize;
  }

  private *split(offsetBytes: number, lengthBytes: number) {
    const { chunkSize } = this.header;
    for (let start = offsetBytes; start < offsetBytes + lengthBytes; ) {
      const index = Math.floor(start / chunkSize);
      const end = Math.min((index + 1) * chunkSize, offsetBytes + lengthBytes);
      yield { index, start, end };
      start = end;
    }
  }

  private async prefetch(index: number): Promise<void> {
    const sources = new Map((await sourceRangesIn(this.manifest, index)).map((range) => [range.hash, range]));
    await settleAll(Array.from(sources, async ([hash, range]) => hash && this.readSource(hash, range)));
  }

  private async readSource(hash: string, { offset, sourceLength }: SourceRange): Promise<Buffer> {
    const chunk = await this.cache.read(hash, sourceLength);
    if (typeof chunk !== 'string') return chunk;
    const message = `cannot read backup ${this.header.id} at offset ${offset}: ${chunk}`;
    throw new ArchipelagoError('corrupt', message, {
      hint: '`archipelago backup verify` shows which backups are intact',
    });
  }

  /** The window grows with the streak, so that a small file costs only its own chunks. */
  private readAhead(index: number): void {
    if (!this.table.has(index) || this.streaks.has(index)) return;
    const streak = this.streaks.set(index, (this.streaks.get(index - 1) ?? -1) + 1);
    const last = index + Math.min(2 * (streak - 1), this.maxAheadChunks);
    for (let next = index + 1; next <= last && this.prefetching.size < this.maxAheadChunks; next++) {
      if (!this.table.has(next) || this.prefetching.has(next)) continue;
      this.prefetching.add(next);
      // A client that needs the chunk gets the error from its own read.
      void Promise.allSettled([this.prefetch(next)]).then(() => this.prefetching.delete(next));
    }
  }
}
