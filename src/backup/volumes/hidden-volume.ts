/**
 * The volume that a restore writes. It may start as a clone of anything: each of its chunks is either known by its
 * hash or compared with the backup. A poorly chosen source therefore costs space, but never causes wrong data.
 */

import type { Output } from '../../api/admin.ts';
import { MAX_MERGED_BLOCKS } from '../../api/backups/restore-sessions.ts';
import type { LostRange } from '../../api/backups/restore-views.ts';
import type { Input } from '../../api/handlers.ts';
import { ArchipelagoError, batchesOf, forEachBounded, isZero } from '../../base/index.ts';
import { NbdClient } from '../../nbd/client.ts';
import { ChunkCache } from '../chunks/cache.ts';
import { ChunkReader } from '../chunks/reader.ts';
import { type ClusterContext, parallelChunks } from '../context.ts';
import { wholeChunk } from '../layers/overlay.ts';
import { commonPages, differingRuns } from '../layers/pages.ts';
import type { Header } from '../manifest.ts';
import { awaitCleanup, inJob, type JobContext } from '../session.ts';
import { type ChunkHashes, chunkLength, type Geometry, totalLength } from '../table.ts';
import { hasCode } from '../target/errors.ts';
import { randomId } from '../target/format.ts';
import { joinRanges, readBackup, UNKNOWN } from './fetching.ts';
import { chunkKeyOf, countWindows, readWindow, type StoredDisk, type Window, windowKey } from './reading.ts';

/** Early flushes let the store write back while later chunks are fetched. */
const FLUSH_BYTES = 64 * 1024 ** 2;
/** The blocks of one merge request have this size together, so that it ends within seconds. */
const MERGE_BYTES = 128 * 1024 ** 2;

/** One content as a disk, by chunk size. The clones of a snapshot share them, so only one reads it. */
export type KnownContent = Map<number, Promise<StoredDisk>>;

export interface Loss {
  readonly lostRanges: LostRange[];
  /** The cause of the loss of one chunk. Null if nothing was lost. */
  readonly problem: string | null;
}

/** Whatever `work` has not published is removed afterwards, also if this process dies. */
export async function withHiddenVolume<Result>(
  body: Input<'beginRestore'>['body'],
  outer: ClusterContext,
  work: (volume: HiddenVolume) => Promise<Result>,
  known: KnownContent = new Map(),
): Promise<Result> {
  const { client } = outer;
  outer.signal.throwIfAborted();
  const session = await client.open('beginRestore', { body });
  const { id } = session.value;
  return inJob(session, outer, async (context) => {
    const volume = new HiddenVolume(session.value, body.staging?.source ? known : null, context);
    const result = await work(volume).finally(() => volume.disconnect());
    // The node also cleans up when the session closes, but the caller could not wait for that.
    await Promise.allSettled([client.request('endRestore', { id }, { signal: outer.signal })]);
    return result;
  }).catch(async (error: unknown) => {
    // Until the node has removed the volume, another attempt would find the name taken.
    await awaitCleanup(client, session);
    throw error;
  });
}

export class HiddenVolume {
  readonly id: string;
  private readonly uri: string;
  private readonly context: JobContext;
  private disk: NbdClient | null = null;
  /** Null while the volume is empty. */
  private known: KnownContent | null;
  /** The indexes of the chunks that `fill` has changed. */
  private readonly changedChunks = new Set<number>();
  private doneBytes = 0;
  private totalBytes = 0;

  constructor({ id, uri }: Output<'beginRestore'>, known: KnownContent | null, context: JobContext) {
    this.id = id;
    this.uri = uri;
    this.known = known;
    this.context = context;
  }

  /**
   * Makes the volume equal to a backup. With `toleratesLoss`, lost data becomes zeros. If `stored` is only the start of
   * a backup, the progress refers to the `wholeBytes` of that.
   */
  async fill(stored: StoredDisk, toleratesLoss: boolean, wholeBytes?: number): Promise<Loss> {
    const { header, table, layers, salvaged } = stored;
    const { disk, present } = await this.prepare(header);
    if (wholeBytes === undefined) this.totalBytes += totalLength(header, table.keys());
    else [this.doneBytes, this.totalBytes] = [0, wholeBytes];
    let unflushedBytes = 0;
    const write = async (offset: number, data: Uint8Array) => {
      const index = Math.floor(offset / header.chunkSize);
      this.changedChunks.add(index);
      const current = present.table.has(index) ? await readSource(disk, offset, data.length) : null;
      await (current === 'damaged' ? disk.write(offset, data) : patch(disk, offset, current, data));
      unflushedBytes += data.length;
      if (unflushedBytes < FLUSH_BYTES) return;
      unflushedBytes = 0;
      await disk.flush();
    };
    const hashes = new Map(table);
    const lost: LostRange[] = [];
    let problem: string | null = null;
    const onLoss = (range: LostRange, cause: string) => {
      hashes.set(Math.floor(range.offset / header.chunkSize), UNKNOWN);
      lost.push(range);
      problem ??= cause;
    };
    const onDone = (bytes: number) => this.advance(bytes);
    await readBackup(stored, this.context, write, { present, onLoss: toleratesLoss ? onLoss : undefined, onDone });
    const holes = [...present.table.keys()].filter((index) => !table.has(index));
    for (const index of holes) this.changedChunks.add(index);
    for (const { offset, length } of joinRanges(holes.map((index) => wholeChunk(header, index, null))))
      await disk.zero(offset, length);
    await disk.flush();
    this.remember({ header, table: hashes, layers });
    return {
      lostRanges: [...joinRanges(lost), ...(salvaged?.gaps ?? [])].sort((a, b) => a.offset - b.offset),
      problem,
    };
  }

  /** Writes the pages that several of these backups have in common, in the place of their origin. */
  async fillCommon(relatives: readonly StoredDisk[]): Promise<void> {
    if (relatives.length < 2) return;
    const { context } = this;
    const chunkSize = Math.max(...relatives.map(({ header }) => header.chunkSize));
    const sharedSize = relatives.map(({ header }) => header.size).sort((a, b) => b - a)[1]!;
    const geometry = { chunkSize, size: Math.max(sharedSize, (await this.connect()).sizeBytes) };
    const { disk, present } = await this.prepare(geometry);
    const hashes = present.table;
    // This method replaces whole chunks, to which the layers would no longer apply.
    for (const index of hashes.keys()) if (present.layers?.refsAt(index).length) hashes.set(index, UNKNOWN);
    this.remember({ header: geometry, table: hashes });
    const shared = [...countWindows(relatives, chunkSize)].filter(([, count]) => count > 1);
    const cache = new ChunkCache(new ChunkReader(context, shared.length));
    await forEachBounded(shared, Math.ceil(parallelChunks(chunkSize) / 4), async ([index]) => {
      this.advance(0);
      if (hashes.has(index) && relatives.some((each) => chunkKeyOf(each, index) === hashes.get(index))) return;
      const window = { offset: index * chunkSize, length: chunkSize };
      const variants = await readVariants(relatives, window, cache);
      const current = await readSource(disk, window.offset, chunkLength(geometry, index));
      if (current === 'damaged') return void hashes.set(index, UNKNOWN);
      const common = commonPages(current, variants);
      await patch(disk, window.offset, current, common);
      if (!isZero(common)) hashes.set(index, await context.target.hash(common));
    });
    await disk.flush();
  }

  async read({ offset, length }: Window): Promise<Buffer> {
    const disk = await this.connect();
    const data = Buffer.alloc(length);
    if (offset < disk.sizeBytes) await disk.read(offset, Math.min(length, disk.sizeBytes - offset), data);
    return data;
  }

  /**
   * Lets the removal of the source free what `fill` has mostly overwritten. A block that the time limit or a failure
   * leaves out only costs space, until its next change.
   */
  async merge({ chunkSize, blockSize }: Pick<Header, 'chunkSize' | 'blockSize'>, limitMs: number): Promise<void> {
    const { client, clock, signal } = this.context;
    const untilMs = clock.nowMs() + limitMs;
    const changed = new Set<number>();
    for (const chunk of this.changedChunks)
      for (let offset = chunk * chunkSize; offset < (chunk + 1) * chunkSize; offset += blockSize)
        changed.add(Math.floor(offset / blockSize));
    const indexes = [...changed].sort((a, b) => a - b);
    try {
      for (const blocks of batchesOf(indexes, Math.min(MAX_MERGED_BLOCKS, Math.ceil(MERGE_BYTES / blockSize)))) {
        if (clock.nowMs() >= untilMs) return;
        await client.request('mergeRestore', { id: this.id, body: { blocks } }, { signal });
        this.advance(0);
      }
    } catch (error) {
      signal.throwIfAborted();
      // A merge only frees space, so its failure must not fail the restore.
      if (!(error instanceof ArchipelagoError)) throw error;
    }
  }

  /** Takes a hidden snapshot. */
  async snapshot(): Promise<{ snapshotId: string; known: KnownContent }> {
    const { client, signal } = this.context;
    const body = { name: `archipelago-restore-${randomId()}` };
    const { id } = await client.request('snapshotVolume', { name: `id:${this.id}`, body }, { signal });
    return { snapshotId: id, known: this.known ?? new Map() };
  }

  /** Must precede the publication. Throws if the job was cancelled. */
  async complete(): Promise<void> {
    await this.disconnect();
    await this.context.job.report(false);
    this.context.signal.throwIfAborted();
  }

  async disconnect(): Promise<void> {
    await this.disk?.close();
    this.disk = null;
  }

  private async connect(): Promise<NbdClient> {
    this.disk ??= await NbdClient.connect(this.uri, { signal: this.context.signal });
    return this.disk;
  }

  private remember(content: StoredDisk): void {
    this.known = new Map([[content.header.chunkSize, Promise.resolve(content)]]);
  }

  /** Resizes the volume, and returns its content. The caller owns the table, and must remember the new content. */
  private async prepare({ size, chunkSize }: Geometry): Promise<{ disk: NbdClient; present: StoredDisk }> {
    const { client, signal } = this.context;
    const { sizeBytes } = await this.connect();
    if (this.known?.has(chunkSize) === false) this.known.set(chunkSize, this.scan(chunkSize));
    const content = await this.known?.get(chunkSize);
    const hashes = new Map(content?.table);
    // A failure leaves the content unknown.
    this.known = new Map();
    if (size !== sizeBytes) {
      await this.disconnect();
      await client.request('resizeVolume', { name: `id:${this.id}`, body: { size, shrink: true } }, { signal });
      for (const index of hashes.keys()) if (index * chunkSize >= size) hashes.delete(index);
      const cut = Math.floor(Math.min(size, sizeBytes) / chunkSize);
      if (hashes.has(cut)) hashes.set(cut, UNKNOWN);
    }
    return {
      disk: await this.connect(),
      present: { header: { size, chunkSize }, table: hashes, layers: content?.layers },
    };
  }

  private async scan(chunkSize: number): Promise<StoredDisk> {
    const disk = await this.connect();
    const size = disk.sizeBytes;
    const allocated = new Set<number>();
    for (let offset = 0; offset < size; this.advance(0)) {
      for (const extent of await disk.extents(offset, size - offset)) {
        const first = Math.floor(offset / chunkSize);
        offset += extent.lengthBytes;
        if (extent.allocated) for (let index = first; index * chunkSize < offset; index++) allocated.add(index);
      }
    }
    const hashes: ChunkHashes = new Map();
    await forEachBounded(allocated, parallelChunks(chunkSize), async (index) => {
      const data = await readSource(disk, index * chunkSize, chunkLength({ size, chunkSize }, index));
      if (data === 'damaged') hashes.set(index, UNKNOWN);
      else if (!isZero(data)) hashes.set(index, await this.context.target.hash(data));
      this.advance(0);
    });
    return { header: { size, chunkSize }, table: hashes };
  }

  private advance(bytes: number): void {
    this.context.signal.throwIfAborted();
    this.doneBytes += bytes;
    this.context.onProgress?.({ doneBytes: this.doneBytes, totalBytes: this.totalBytes || null });
  }
}

/** Damage in the source of the clone must not fail a restore, which overwrites it. A lost connection fails that too. */
function readSource(disk: NbdClient, offset: number, length: number): Promise<Uint8Array | 'damaged'> {
  return disk.read(offset, length).catch((error: unknown) => {
    if (!hasCode(error, 'io-error')) throw error;
    return 'damaged';
  });
}

function patch(disk: NbdClient, offset: number, current: Uint8Array | null, wanted: Uint8Array): Promise<void> {
  const runs = differingRuns(current, wanted);
  return forEachBounded(runs, Math.min(runs.length, 16), ({ start, end, isZero }) =>
    isZero ? disk.zero(offset + start, end - start) : disk.write(offset + start, wanted.subarray(start, end)),
  );
}

/** Returns the data of each relative in the window. If most of them are equal, the others are not read. */
async function readVariants(relatives: readonly StoredDisk[], window: Window, cache: ChunkCache): Promise<Buffer[]> {
  const byKey = Map.groupBy(relatives, (relative) => windowKey(relative, window));
  byKey.delete('');
  const majority = [...byKey.values()].find(({ length }) => 2 * length > relatives.length);
  const reads = (majority ? [majority] : [...byKey.values()]).map(async (equals) =>
    Array<Buffer>(equals.length).fill(await readWindow(equals[0]!, window, cache)),
  );
  return (await Promise.all(reads)).flat();
}
