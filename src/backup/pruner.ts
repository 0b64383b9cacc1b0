/** Deletes the chunk files that no manifest refers to. `writer.ts` has the other half of the protocol. */
import { BACKUP_ID } from '../api/backup-views.ts';
import { ArchipelagoError, forEachBounded } from '../base/index.ts';
import { CHUNK_NAME, chunkKey, hashOf, listChunks, shardOf, tagOf } from './chunks.ts';
import { PARALLEL_REQUESTS, type TargetContext } from './context.ts';
import { MAX_LIST_ENTRIES, readDeletionLists, writeDeletionList } from './deletion-lists.ts';
import { expectRemoved, readManifest } from './manifest.ts';
import { hasCode } from './target/errors.ts';
import { DAMAGED, INCOMPLETE, listNames, MANIFESTS, PENDING, RUNNING } from './target/format.ts';

/** A wrong clock makes these expire early or late. That costs time or space, but never a finished backup. */
const HEARTBEAT_EXPIRY_MS = 10 * 60_000;
const LEFTOVER_EXPIRY_MS = 24 * 3_600_000;

/** 52 bits of a hash, which need a fraction of the memory. A collision merely keeps an unused chunk. */
const fingerprintOf = (hash: string) => Number.parseInt(hash.slice(2, 15), 16);

interface Candidate {
  readonly name: string;
  readonly sizeBytes: number;
}

export class Pruner {
  readonly totals = { removedChunks: 0, freedBytes: 0 };
  private readonly context: TargetContext;
  /** The fingerprints of the referenced chunks, by shard, because one set holds at most 2^24 values. */
  private readonly referenced = new Map<string, Set<number>>();
  /** The backups whose references have been read. A manifest never changes. */
  private readonly known = new Set<string>();
  /** The existing chunk files that a damage marker or the deletion list of another prune names. */
  private readonly remaining = new Set<string>();

  constructor(context: TargetContext) {
    this.context = context;
  }

  /** Stops at a manifest that it cannot read, because any chunk may belong to it. */
  async run(): Promise<void> {
    const { target } = this.context;
    await this.expire(INCOMPLETE, LEFTOVER_EXPIRY_MS);
    await this.expire(PENDING, LEFTOVER_EXPIRY_MS);
    await this.expire(RUNNING, HEARTBEAT_EXPIRY_MS);
    await this.readReferences();
    // Markers are read before the chunks are listed, so a marked file that the listing lacks has been deleted.
    const markers = await readDeletionLists(target);
    for (const name of await listNames(target, DAMAGED))
      if (CHUNK_NAME.test(name)) markers.set(`${DAMAGED}/${name}`, [name]);
    await this.sweep(new Set([...markers.values()].flat()));
    // The list of another prune never expires: that prune may be paused, and delete its files at any later time.
    for (const [key, names] of markers) {
      if (names.some((name) => this.remaining.has(name))) continue;
      // A damaged file must not return without its marker after a power failure.
      await target.sync(shardOf(names[0]!));
      await target.remove(key);
    }
  }

  private async expire(directory: string, ageMs: number): Promise<void> {
    const { target, clock } = this.context;
    for await (const { key, stat } of target.list(directory)) {
      const file = BACKUP_ID.test(key.slice(directory.length + 1)) ? await stat() : null;
      if (file !== null && clock.wallMs() - file.modifiedAtMs > ageMs) await target.remove(key);
    }
  }

  private async sweep(marked: ReadonlySet<string>): Promise<void> {
    const batch: Candidate[] = [];
    for await (const { name, stat } of listChunks(this.context.target)) {
      this.report();
      if (marked.has(name)) this.remaining.add(name);
      if (this.isReferenced(name)) continue;
      batch.push({ name, sizeBytes: (await stat())?.sizeBytes ?? 0 });
      if (batch.length === MAX_LIST_ENTRIES) await this.deleteUnreferenced(batch.splice(0));
    }
    await this.deleteUnreferenced(batch);
  }

  private async deleteUnreferenced(candidates: readonly Candidate[]): Promise<void> {
    const { target } = this.context;
    const running = new Set(await listNames(target, RUNNING));
    const batch = candidates.filter(({ name }) => !running.has(tagOf(name)));
    if (batch.length === 0) return;
    const names = batch.map(({ name }) => name);
    let list: string;
    try {
      list = await writeDeletionList(target, names);
    } catch (error) {
      if (!hasCode(error, 'no-space') || batch.length === 1) throw error;
      // Deleting the first half frees the space for the list of the second.
      await this.deleteUnreferenced(batch.splice(0, batch.length >> 1));
      return this.deleteUnreferenced(batch);
    }
    await this.readReferences();
    // A removed manifest must not return without its chunks after a power failure.
    await target.sync(MANIFESTS);
    await forEachBounded(batch, PARALLEL_REQUESTS, async ({ name, sizeBytes }) => {
      if (this.isReferenced(name)) return;
      await target.remove(chunkKey(name));
      this.remaining.delete(name);
      this.totals.removedChunks++;
      this.totals.freedBytes += sizeBytes;
      this.report();
    });
    // After a failure the list stays, because a deletion that timed out may still take effect.
    await target.remove(list);
  }

  private async readReferences(): Promise<void> {
    const { target } = this.context;
    // In this order: a backup writes its manifest before it removes the pending one.
    for (const directory of [PENDING, MANIFESTS]) {
      for (const id of await listNames(target, directory)) {
        if (this.known.has(id)) continue;
        this.report();
        if (!BACKUP_ID.test(id))
          throw new ArchipelagoError('corrupt', `${target.name}/${directory}/${id} may be a renamed manifest`, {
            hint: 'give the file its original name, or move it out of the target',
          });
        const manifest = await readManifest(target, id, directory);
        if (manifest === null) {
          await expectRemoved(target, id, directory);
          continue;
        }
        for (const hash of manifest.table.values()) this.referencesIn(hash).add(fingerprintOf(hash));
        this.known.add(id);
      }
    }
  }

  private referencesIn(hash: string): Set<number> {
    const shard = shardOf(hash);
    if (!this.referenced.has(shard)) this.referenced.set(shard, new Set());
    return this.referenced.get(shard)!;
  }

  private isReferenced(name: string): boolean {
    return this.referencesIn(name).has(fingerprintOf(hashOf(name)));
  }

  private report(): void {
    this.context.signal.throwIfAborted();
    this.context.onProgress?.({ doneBytes: this.totals.freedBytes, totalBytes: null });
  }
}
