/**
 * Writes one backup to a target, safely against any number of prunes. A backup announces its manifest and then reads
 * the deletion lists. A prune announces its deletion list and then reads the manifests. So at least one of them sees
 * the other, however long either pauses (docs/design/adr/0033-backups.md).
 */

import { ArchipelagoError, assert, EMPTY, forEachBounded, isZero } from '../../base/index.ts';
import { ChunkIndex } from '../chunks/chunk-index.ts';
import { chunkKey, missingChunk, writeChunk } from '../chunks/chunks.ts';
import { areProtective, type Base, findMissingChunks, readUnusable, syncChunks } from '../chunks/completeness.ts';
import { SizeRecord } from '../chunks/size-records.ts';
import { parallelChunks, type TargetContext } from '../context.ts';
import { withHeartbeat } from '../heartbeat.ts';
import type { IndexRoot } from '../layers/format.ts';
import { encodeManifest, type Header } from '../manifest.ts';
import { type ChunkHashes, chunkLength, type Geometry, totalLength } from '../table.ts';
import { ArchivedError, hasCode } from '../target/errors.ts';
import { INTERRUPTED, MANIFESTS, PENDING, RUNNING, randomId, UNCONFIRMED } from '../target/format.ts';

/** A disk whose changes are known in advance. */
export interface BackupSource extends Pick<StreamSource, 'confirm'> {
  readonly header: Omit<Header, 'dataBytes'>;
  /** The id of a manifest that has all hashes of `unchanged`. */
  readonly base?: string | null;
  readonly unchanged: ChunkHashes;
  /** The indexes of the chunks to read. */
  readonly changed: readonly number[];
  read(offsetBytes: number, lengthBytes: number): Promise<Uint8Array>;
  /** Receives a result of `read` that is no longer in use. */
  release?(data: Uint8Array): void;
  /** Returns the header fields that are known only after the last read. */
  completeHeader?(): Promise<Pick<Header, 'sourceDamage' | 'damagedBlocks' | 'healings'>>;
}

/** Chunks whose number and content are not known in advance. */
export interface StreamSource {
  /** Random, and new for each attempt. */
  readonly id: string;
  /** The manifests that the inherited hashes come from. Any other chunk costs a request in the last check. */
  readonly bases: readonly Base[];
  /** Omits `inheritRest` for as long as the bases protect what it would add. */
  readonly trustsBases?: boolean;
  /** Must not end before all its calls of `sink` have. */
  produce(sink: ChunkSink): Promise<Produced>;
  /** For a manifest with an index: passes the chunks that `produce` has not stored to the sink, and adds to `bases`. */
  inheritRest?(sink: ChunkSink): Promise<void>;
  /** Without the data, a chunk that the last check finds missing causes `ChunkLost`. */
  reread?(index: number, hash: string): Promise<Uint8Array | null>;
  /** The last step before the backup becomes visible. It may throw to prevent that. */
  confirm(): Promise<void>;
}

/** Without a root, the manifest lists the chunks that the sink has received. */
export type Produced = Omit<Header, 'dataBytes'> & { readonly root?: IndexRoot };

/** Calls may be concurrent, and in any order of the indexes. */
export interface ChunkSink {
  /** Sends a whole chunk unless the target has it. Returns its hash, or null for zeros. */
  put(index: number, data: Uint8Array): Promise<string | null>;
  /** Like `put`, for a chunk outside the table. Its index is negative, and serves only `reread`. */
  store(index: number, data: Uint8Array): Promise<string>;
  inherit(index: number, hash: string): void;
  /** Announces estimates of the bytes to read, and of the chunks to look up. */
  expect(bytes: number, chunks: number): void;
  /** Reports progress, with the bytes of the disk that were read for `store`. Throws if the backup is cancelled. */
  report(readBytes?: number): void;
  /** Returns false if the chunk must be sent again. */
  isUsable(hash: string): Promise<boolean>;
}

interface Traffic {
  readonly readBytes: number;
  readonly transferredBytes: number;
}

export class BackupWriter {
  private readonly source: StreamSource;
  private readonly context: TargetContext;
  private readonly index: ChunkIndex;
  private readonly sizes: SizeRecord;
  private readonly table: ChunkHashes = new Map();
  /** The hashes that were passed to `put`. */
  private readonly offered = new Set<string>();
  /** As of the start. The last check reads them again. */
  private unusable: ReadonlySet<string> = new Set();
  /** True while `table` lacks the inherited chunks. */
  private hasRest = false;
  private totalBytes: number | null = null;
  private readonly traffic = { readBytes: 0, transferredBytes: 0 };
  private readonly sink: ChunkSink = {
    put: (index, data) => this.put(index, data),
    store: (index, data) => this.store(index, data),
    inherit: (index, hash) => void this.table.set(index, hash),
    isUsable: (hash) => this.isUsable(hash),
    expect: (bytes, chunks) => {
      this.totalBytes = this.traffic.readBytes + bytes;
      this.index.expect(chunks);
    },
    report: (bytes) => this.report(bytes),
  };

  constructor(source: BackupSource | StreamSource, context: TargetContext) {
    this.context = context;
    this.index = context.chunks ?? new ChunkIndex(context.target);
    this.source = 'produce' in source ? source : this.streamOf(source);
    const baseIds = this.source.bases.map(({ header }) => header.id);
    this.sizes = new SizeRecord(context.target, baseIds);
  }

  /** A failure leaves the uploaded chunks in the target, for the next attempt. */
  async run(): Promise<Traffic & { header: Header }> {
    const { source, table, context } = this;
    const { target } = context;
    // Prunes spare the files of a backup that is running or was interrupted. That only saves sending them twice.
    const heartbeat = `${RUNNING}/${source.id}`;
    const work = async () => {
      [this.unusable] = await Promise.all([readUnusable(target), target.write(heartbeat, EMPTY)]);
      for (const base of source.bases) this.index.expect(base.table.size);
      const { root, ...fields } = await source.produce(this.sink);
      assert(fields.id === source.id, 'a manifest has the id of its backup');
      const dataBytes = root?.entries.values().reduce((sum, entry) => sum + entry.dataBytes, 0);
      const header = { ...fields, dataBytes: dataBytes ?? totalLength(fields, table.keys()) };
      this.hasRest = root !== undefined;
      await this.publish(header, encodeManifest(root ? { header, root } : { header, table }));
      return { header, ...this.traffic };
    };
    return withHeartbeat(heartbeat, context, work, (error) =>
      this.offered.size === 0 || hasCode(error, 'no-space') ? null : `${INTERRUPTED}/${source.id}`,
    );
  }

  get warnings(): string[] {
    if (this.index.sizes.archivedChunks === 0) return [];
    const cause = `${this.context.target.name} has moved chunks to an archive storage class, so they were sent again`;
    return [`${cause}; remove that lifecycle rule`];
  }

  private streamOf(source: BackupSource): StreamSource {
    const { header, base, unchanged, changed } = source;
    const read = (index: number) => source.read(index * header.chunkSize, chunkLength(header, index));
    return {
      id: header.id,
      bases: base ? [{ header: { id: base }, table: unchanged }] : [],
      produce: async (sink) => {
        for (const [index, hash] of unchanged) sink.inherit(index, hash);
        this.index.expect(changed.length);
        await this.forEachChunk(header, changed, async (index) => {
          const data = await read(index);
          await sink.put(index, data);
          source.release?.(data);
        });
        return { ...header, ...(await source.completeHeader?.()) };
      },
      reread: read,
      confirm: () => source.confirm(),
    };
  }

  private async put(index: number, data: Uint8Array): Promise<string | null> {
    const hash = isZero(data) ? null : await this.store(index, data);
    if (hash === null) this.table.delete(index);
    this.report(data.length);
    return hash;
  }

  private async store(index: number, data: Uint8Array): Promise<string> {
    const hash = await this.context.target.hash(data);
    this.table.set(index, hash);
    if (this.offered.has(hash)) return hash;
    this.offered.add(hash);
    await this.index.exclusively(hash, async () => {
      if (!(await this.isUsable(hash, data))) await this.send(hash, this.source.id, data);
    });
    return hash;
  }

  private async isUsable(hash: string, data?: Uint8Array): Promise<boolean> {
    const copies = (await this.index.copiesOf(hash)).filter(({ name }) => !this.unusable.has(name));
    return this.index.sizes.hasWholeCopy(copies, this.sizes, data);
  }

  private async publish(header: Header, manifest: Buffer): Promise<void> {
    const { target, signal } = this.context;
    const { id } = header;
    const leftovers = [`${PENDING}/${id}`];
    try {
      await target.write(`${PENDING}/${id}`, manifest);
      await this.sendMissing(header);
      await this.sizes.write(id);
      await this.source.confirm();
      signal.throwIfAborted();
      await this.commit(header, manifest);
      leftovers.push(`${UNCONFIRMED}/${id}`);
    } finally {
      // A pending manifest that stays behind expires, and a marker only makes listings check the chunks.
      await Promise.allSettled(leftovers.map((key) => target.remove(key)));
    }
    await target.sync(UNCONFIRMED);
    this.traffic.transferredBytes += 2 * manifest.length;
  }

  /**
   * A failure leaves the manifest, because retention may already have counted it. It also leaves the marker, because a
   * write that has timed out may still take effect.
   */
  private async commit(header: Header, manifest: Buffer): Promise<void> {
    const { target } = this.context;
    const { id } = header;
    await target.write(`${UNCONFIRMED}/${id}`, EMPTY);
    await target.sync(UNCONFIRMED);
    await target.write(`${MANIFESTS}/${id}`, manifest);
    // From now on the manifest protects the chunks. Before, a prune may have expired the pending one and deleted them.
    if ((await target.stat(`${PENDING}/${id}`)) === null) await this.sendMissing(header);
    await target.sync(MANIFESTS);
  }

  /** Ensures that each chunk has a durable file that no prune will delete. The manifest must be in the target. */
  private async sendMissing(header: Header): Promise<void> {
    const { source, table } = this;
    const { target } = this.context;
    if (this.hasRest && !(source.trustsBases && (await areProtective(target, source.bases)))) {
      this.hasRest = false;
      await source.inheritRest?.(this.sink).catch((error: unknown) => {
        throw hasCode(error, 'corrupt') ? new ChunkLost(error.message, this.traffic) : error;
      });
    }
    const options = { index: this.index, bases: source.bases, sizes: this.sizes, report: () => this.report() };
    const missing = await findMissingChunks(target, table, options);
    // New tags, because a deletion list may name the files that this backup has sent before.
    const id = randomId();
    await this.forEachChunk(header, missing, async (index) => {
      const hash = table.get(index)!;
      const data = await source.reread?.(index, hash);
      if (!data) throw new ChunkLost(`${target.name}/${missingChunk(hash)}`, this.traffic);
      if ((await target.hash(data)) !== hash) throw changedData(header, index);
      const key = chunkKey(await this.send(hash, id, data));
      // A bucket may archive files as they arrive.
      if (this.index.sizes.archivedChunks > 0 && (await target.stat(key))?.isArchived)
        throw new ArchivedError(`writing ${target.name}/${key}`);
      this.report(index < 0 ? 0 : data.length);
    });
    await syncChunks(target, table);
  }

  private forEachChunk(geometry: Geometry, indexes: readonly number[], work: (index: number) => Promise<unknown>) {
    this.totalBytes =
      this.traffic.readBytes +
      totalLength(
        geometry,
        indexes.filter((index) => index >= 0),
      );
    this.report();
    return forEachBounded(indexes, Math.min(indexes.length, parallelChunks(geometry.chunkSize)), work);
  }

  /** Returns the name of the file. */
  private async send(hash: string, id: string, data: Uint8Array): Promise<string> {
    const file = await writeChunk(this.context.target, hash, id, data);
    this.index.add(file);
    this.traffic.transferredBytes += file.sizeBytes;
    return file.name;
  }

  private report(readBytes = 0): void {
    this.context.signal.throwIfAborted();
    this.traffic.readBytes += readBytes;
    const totalBytes = this.totalBytes === null ? null : Math.max(this.totalBytes, this.traffic.readBytes);
    this.context.onProgress?.({ doneBytes: this.traffic.readBytes, totalBytes });
  }
}

/** The target has lost a chunk that the source cannot read again. */
export class ChunkLost extends ArchipelagoError {
  /** The counters of the failed attempt, to which its uploads in flight still add. */
  readonly traffic: Traffic;

  constructor(problem: string, traffic: Traffic) {
    super('unavailable', `a chunk was pruned or damaged during the backup: ${problem}`, { hint: 'repeat the backup' });
    this.traffic = traffic;
  }
}

function changedData({ volume, chunkSize }: Header, index: number): ArchipelagoError {
  const place = index < 0 ? '' : ` at offset ${index * chunkSize}`;
  const message = `the data of '${volume}'${place} has changed in the store without a write`;
  return new ArchipelagoError('corrupt', message, {
    hint: 'check the store; to back up the data as it is now, run `archipelago backup create --full`',
  });
}
