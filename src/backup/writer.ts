/**
 * Writes one backup to a target, safely against any number of prunes. A backup announces its manifest and then reads
 * the deletion lists. A prune announces its deletion list and then reads the manifests. So at least one of them sees
 * the other, however long either pauses (docs/design/adr/0033-backups.md).
 */
import { ArchipelagoError, EMPTY, forEachBounded, isZero } from '../base/index.ts';
import { ChunkIndex, writeChunk } from './chunks.ts';
import { findMissingChunks, readUnusable, syncChunks } from './completeness.ts';
import { parallelChunks, type TargetContext } from './context.ts';
import { withHeartbeat } from './heartbeat.ts';
import { type ChunkHashes, chunkLength, encodeManifest, type Header, totalLength } from './manifest.ts';
import { listNames, MANIFESTS, PENDING, RUNNING, randomId, sha256, UNCONFIRMED } from './target/format.ts';

export interface BackupSource {
  readonly header: Omit<Header, 'dataBytes'>;
  /** The chunks that the base's manifest provides. */
  readonly unchanged: ChunkHashes;
  /** The indexes of the chunks to read. */
  readonly changed: readonly number[];
  read(offsetBytes: number, lengthBytes: number): Promise<Uint8Array>;
  /** The last step before the backup becomes visible. It may throw to prevent that. */
  confirm(): Promise<void>;
}

export class BackupWriter {
  private readonly source: BackupSource;
  private readonly context: TargetContext;
  private readonly table: ChunkHashes;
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
    const { source, table, context } = this;
    const { target } = context;
    // Prunes spare the files of a backup with a recent heartbeat. That only saves sending them twice.
    const heartbeat = `${RUNNING}/${source.header.id}`;
    return withHeartbeat(heartbeat, context, async () => {
      const [unusable] = await Promise.all([readUnusable(target), target.write(heartbeat, EMPTY)]);
      await this.sendChanged(unusable);
      const header = { ...source.header, dataBytes: totalLength(source.header, table.keys()) };
      await this.publish(encodeManifest({ header, table }));
      return { header, readBytes: this.readBytes, transferredBytes: this.transferredBytes };
    });
  }

  private async sendChanged(unusable: ReadonlySet<string>): Promise<void> {
    const stored = new ChunkIndex(this.context.target);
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
    const leftovers = [`${PENDING}/${id}`];
    try {
      await target.write(`${PENDING}/${id}`, manifest);
      await this.sendMissing();
      await this.source.confirm();
      signal.throwIfAborted();
      await this.commit(manifest);
      leftovers.push(`${UNCONFIRMED}/${id}`);
    } finally {
      // A pending manifest that stays behind expires, and a marker only makes listings check the chunks.
      await Promise.allSettled(leftovers.map((key) => target.remove(key)));
    }
    await target.sync(UNCONFIRMED);
    this.transferredBytes += 2 * manifest.length;
  }

  /**
   * A failure leaves the manifest, because retention may already have counted it. It also leaves the marker, because a
   * write that has timed out may still take effect.
   */
  private async commit(manifest: Buffer): Promise<void> {
    const { target } = this.context;
    const { id } = this.source.header;
    await target.write(`${UNCONFIRMED}/${id}`, EMPTY);
    await target.sync(UNCONFIRMED);
    await target.write(`${MANIFESTS}/${id}`, manifest);
    // From now on the manifest protects the chunks. Before, a prune may have expired the pending one and deleted them.
    if (!(await listNames(target, PENDING)).includes(id)) await this.sendMissing();
    await target.sync(MANIFESTS);
  }

  /** Ensures that each chunk has a durable file that no prune will delete. The manifest must be in the target. */
  private async sendMissing(): Promise<void> {
    const { target } = this.context;
    const missing = await findMissingChunks(target, this.table, () => this.report());
    // A new tag, because a deletion list may name the files that this backup has sent before.
    const tag = randomId();
    await this.readChunks(missing, async (index, data) => {
      const hash = sha256(data);
      if (hash !== this.table.get(index)) throw this.changedDataError(index);
      await this.send(`${hash}.${tag}`, data);
    });
    await syncChunks(target, this.table);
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
