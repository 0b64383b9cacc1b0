/**
 * Writes one backup to a target, safely against any number of prunes. A backup announces its manifest and then reads
 * the deletion lists. A prune announces its deletion list and then reads the manifests. So at least one of them sees
 * the other, however long either pauses (docs/design/adr/0033-backups.md).
 */
import { ArchipelagoError, EMPTY, forEachBounded, isZero, pause } from '../base/index.ts';
import { ChunkIndex, hashOf, listChunks, shardOf, writeChunk } from './chunks.ts';
import { PARALLEL_REQUESTS, parallelChunks, type TargetContext } from './context.ts';
import { readDeletionLists } from './deletion-lists.ts';
import { CHUNKS, DAMAGED, listNames, MANIFESTS, PENDING, RUNNING, randomId, sha256 } from './format.ts';
import { type ChunkTable, chunkLength, encodeManifest, type Header, totalLength } from './manifest.ts';

const HEARTBEAT_MS = 60_000;

export interface BackupSource {
  readonly header: Omit<Header, 'dataBytes'>;
  /** The chunks that the base's manifest provides. */
  readonly unchanged: ChunkTable;
  /** The indexes of the chunks to read. */
  readonly changed: readonly number[];
  read(offsetBytes: number, lengthBytes: number): Promise<Uint8Array>;
  /** The last step before the backup becomes visible. It may throw to prevent that. */
  confirm(): Promise<void>;
}

export class BackupWriter {
  private readonly source: BackupSource;
  private readonly context: TargetContext;
  private readonly table: ChunkTable;
  private totalBytes = 0;
  private readBytes = 0;
  private transferredBytes = 0;

  constructor(source: BackupSource, context: TargetContext) {
    this.source = source;
    this.context = context;
    this.table = new Map(source.unchanged);
  }

  /** A failure leaves the uploaded chunks in the target, for the next attempt. */
  async run(): Promise<{ header: Header; readBytes: number; transferredBytes: number }> {
    const { source, table } = this;
    const { target } = this.context;
    const { id } = source.header;
    await target.write(`${RUNNING}/${id}`, EMPTY);
    const ended = new AbortController();
    const heartbeats = this.sendHeartbeats(ended.signal);
    try {
      await this.sendChanged();
      const header = { ...source.header, dataBytes: totalLength(source.header, table.keys()) };
      await this.publish(encodeManifest({ header, table }));
      return { header, readBytes: this.readBytes, transferredBytes: this.transferredBytes };
    } finally {
      ended.abort();
      await heartbeats;
      // Markers that stay behind expire.
      await Promise.allSettled([PENDING, RUNNING].map((directory) => target.remove(`${directory}/${id}`)));
    }
  }

  /** Prunes spare the files of a backup with a recent heartbeat. That only saves sending them twice. */
  private async sendHeartbeats(ended: AbortSignal): Promise<void> {
    const { target, clock } = this.context;
    for (await pause(clock, HEARTBEAT_MS, ended); !ended.aborted; await pause(clock, HEARTBEAT_MS, ended))
      await Promise.allSettled([target.write(`${RUNNING}/${this.source.header.id}`, EMPTY)]);
  }

  private async sendChanged(): Promise<void> {
    const stored = new ChunkIndex(this.context.target);
    const unusable = await this.readUnusable();
    const seen = new Set<string>();
    await this.readChunks(this.source.changed, async (index, data) => {
      if (isZero(data)) return;
      const hash = sha256(data);
      this.table.set(index, hash);
      if (seen.has(hash)) return;
      seen.add(hash);
      const copies = await stored.copiesOf(hash);
      if (copies.every((name) => unusable.has(name))) await this.send(`${hash}.${this.source.header.id}`, data);
    });
  }

  private async publish(manifest: Buffer): Promise<void> {
    const { target, signal } = this.context;
    const { id } = this.source.header;
    const announce = async () => {
      await target.write(`${PENDING}/${id}`, manifest);
      await this.sendMissing();
    };
    // A prune has taken this backup for dead, and may have deleted its chunks.
    const hasExpired = async () => !(await listNames(target, PENDING)).includes(id);
    await announce();
    if (await hasExpired()) await announce();
    await this.source.confirm();
    signal.throwIfAborted();
    try {
      await target.write(`${MANIFESTS}/${id}`, manifest);
      // Only this check is conclusive, because from now on the manifest itself protects the chunks.
      if (await hasExpired()) await this.sendMissing();
      await target.sync(MANIFESTS);
    } catch (error) {
      // The first error is the one to report.
      await Promise.allSettled([target.remove(`${MANIFESTS}/${id}`)]);
      throw error;
    }
    this.transferredBytes += 2 * manifest.length;
  }

  /** Ensures that each chunk has a durable file that no prune will delete. The manifest must be in the target. */
  private async sendMissing(): Promise<void> {
    const { target } = this.context;
    const missing = new Map<string, number>();
    for (const [index, hash] of this.table) missing.set(hash, index);
    const shards = new Set(Array.from(missing.keys(), shardOf));
    // In this order: a deletion list disappears only after its deletions.
    const unusable = await this.readUnusable();
    for await (const { name } of listChunks(target)) {
      this.report();
      if (!unusable.has(name)) missing.delete(hashOf(name));
      if (missing.size === 0) break;
    }
    // A new tag, because a deletion list may name the files that this backup has sent before.
    const tag = randomId();
    await this.readChunks([...missing.values()], async (index, data) => {
      const hash = sha256(data);
      if (hash !== this.table.get(index)) throw this.changedDataError(index);
      await this.send(`${hash}.${tag}`, data);
    });
    // Also for reused files: the backup that wrote them may have been killed before its sync.
    await forEachBounded([...shards, CHUNKS], PARALLEL_REQUESTS, (directory) => target.sync(directory));
  }

  private async readUnusable(): Promise<Set<string>> {
    const { target } = this.context;
    const [lists, damaged] = await Promise.all([readDeletionLists(target), listNames(target, DAMAGED)]);
    return new Set([...lists.values(), damaged].flat());
  }

  private async readChunks(indexes: readonly number[], use: (index: number, data: Uint8Array) => Promise<void>) {
    const { header } = this.source;
    this.totalBytes += totalLength(header, indexes);
    this.report();
    await forEachBounded(indexes, parallelChunks(header.chunkSize), async (index) => {
      const data = await this.source.read(index * header.chunkSize, chunkLength(header, index));
      await use(index, data);
      this.readBytes += data.length;
      this.report();
    });
  }

  private async send(name: string, data: Uint8Array): Promise<void> {
    const fileBytes = await writeChunk(this.context.target, name, data);
    this.transferredBytes += fileBytes;
  }

  private report(): void {
    this.context.signal.throwIfAborted();
    this.context.onProgress?.({ doneBytes: this.readBytes, totalBytes: this.totalBytes });
  }

  private changedDataError(index: number): ArchipelagoError {
    const { volume, chunkSize } = this.source.header;
    const message = `the data of '${volume}' at offset ${index * chunkSize} has changed in the store without a write`;
    return new ArchipelagoError('corrupt', message, {
      hint: 'check the store; to back up the data as it is now, run `archipelago backup create --full`',
    });
  }
}
