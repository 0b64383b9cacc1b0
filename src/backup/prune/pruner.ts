/**
 * Deletes the chunk files that no manifest refers to, and surplus copies of the others. `writer.ts` has the other half
 * of the protocol.
 */
import { forEachBounded, SerialQueue } from '../../base/index.ts';
import { CHUNK_NAME, type ChunkFile, chunkKey, hashOf, isIntact, shardOf, tagOf, writerOf } from '../chunks/chunks.ts';
import { readUnusable } from '../chunks/completeness.ts';
import { MAX_LIST_ENTRIES, readDeletionLists, writeDeletionList } from '../chunks/deletion-lists.ts';
import { scanChunks, withStatus } from '../chunks/listing.ts';
import { PARALLEL_LOOKUPS, PARALLEL_REQUESTS, type TargetContext } from '../context.ts';
import { HashTable } from '../hash-table.ts';
import { readNeededChunks } from '../layers/chunk-groups.ts';
import { forEachManifest, type ManifestFile } from '../manifest-files.ts';
import { ArchivedError, FullBucketError, hasCode } from '../target/errors.ts';
import { DAMAGED, listNames, MANIFESTS, RESTORING } from '../target/format.ts';
import { removeStaleVerdicts } from '../target/verdicts.ts';
import { confirmComplete, expireLeftovers, sweepWriters } from './leftovers.ts';
import { References } from './references.ts';
import { deleteUnannounced } from './unannounced.ts';

/** Each round lists the manifests once, and every concurrent backup reads its deletion lists. */
const ROUND_FILES = 32 * MAX_LIST_ENTRIES;
/** Each costs the read of a chunk. Later prunes handle the rest. */
const MAX_DUPLICATED_CHUNKS = 16_384;
/** The length of these chunks is unknown, and may be 64 MiB. */
const PARALLEL_READS = 4;

/** Runs after the announcement, and returns the files that are safe to delete. */
type Decision = (announced: ChunkFile[]) => Promise<ChunkFile[]>;

export class Pruner {
  readonly totals = { removedChunks: 0, freedBytes: 0 };
  private readonly context: TargetContext;
  private readonly keepsInterrupted: boolean;
  private readonly references: References;
  /** The chunks of removed backups. They get no grace, even if an interrupted backup has sent them. */
  private readonly released = new HashTable();
  /** The existing chunk files that a damage marker or the deletion list of another prune names. */
  private readonly remaining = new Set<string>();
  /** The files of each referenced chunk that has several. */
  private readonly duplicated: ChunkFile[][] = [];

  constructor(context: TargetContext, keepsInterrupted: boolean) {
    this.context = context;
    this.keepsInterrupted = keepsInterrupted;
    this.references = new References(context.target);
  }

  /** Records the chunks of backups that are about to be removed. */
  async release(files: readonly ManifestFile[]): Promise<void> {
    const { context } = this;
    if (!this.keepsInterrupted || (await sweepWriters(true, context)).interrupted.size === 0) return;
    await forEachManifest(files, async (id) => {
      this.report();
      const manifest = await readNeededChunks(context, id).catch((error: unknown) => {
        // A damaged backup must be removable.
        if (!hasCode(error, 'corrupt', 'io-error') && !(error instanceof ArchivedError)) throw error;
      });
      if (manifest) this.released.include(manifest.table.values());
    });
  }

  /** Stops at a manifest that it cannot read. */
  async run(): Promise<void> {
    const { target } = this.context;
    await expireLeftovers(this.context);
    await this.references.update(this.report);
    // Markers are read before the chunks are listed, so a marked file that the listing lacks has been deleted.
    const markers = await readDeletionLists(target);
    const damaged = await listNames(target, DAMAGED);
    for (const name of damaged) if (CHUNK_NAME.test(name)) markers.set(`${DAMAGED}/${name}`, [name]);
    await this.sweep(new Set([...markers.values()].flat()));
    await this.deleteSurplusCopies();
    // The list of another prune never expires: that prune may be paused, and delete its files at any later time.
    await forEachBounded(markers, PARALLEL_REQUESTS, async ([key, names]) => {
      if (names.some((name) => this.remaining.has(name))) return;
      // A damaged file must not return without its marker after a power failure.
      await target.sync(shardOf(names[0]!));
      await target.remove(key);
      this.report();
    });
    await removeStaleVerdicts(target, damaged, this.report);
    await confirmComplete(this.context, this.report);
  }

  private async sweep(marked: ReadonlySet<string>): Promise<void> {
    const unreferenced: ChunkFile[] = [];
    const rounds = new SerialQueue();
    await scanChunks(this.context.target, async (files) => {
      this.report();
      for (const { name } of files) if (marked.has(name)) this.remaining.add(name);
      for (const [hash, copies] of Map.groupBy(files, ({ name }) => hashOf(name))) {
        if (!this.references.has(hash)) for (const copy of copies) unreferenced.push(detach(copy));
        else if (copies.length > 1 && this.duplicated.length < MAX_DUPLICATED_CHUNKS)
          this.duplicated.push(copies.map(detach));
      }
      while (unreferenced.length >= ROUND_FILES) {
        const round = unreferenced.splice(0, ROUND_FILES);
        await rounds.run(() => this.deleteUnreferenced(round));
      }
    });
    await this.deleteUnreferenced(unreferenced);
  }

  private async deleteUnreferenced(candidates: readonly ChunkFile[]): Promise<void> {
    const { running, interrupted } = await sweepWriters(this.keepsInterrupted, this.context);
    const files = candidates.filter(({ name }) => {
      const writer = writerOf(tagOf(name));
      return !running.has(writer) && (!interrupted.has(writer) || this.released.has(name));
    });
    const { references, report, remove, context } = this;
    const decide: Decision = async (announced) => {
      await references.update(report);
      // A removed manifest must not return without its chunks after a power failure.
      await context.target.sync(MANIFESTS);
      return announced.filter(({ name }) => !references.has(name));
    };
    while (!(await this.delete(files, decide)))
      if (!(await deleteUnannounced(files, { references, report, remove }, context)))
        throw new FullBucketError(context.target);
  }

  /** Keeps one verified file of each chunk. Of two prunes that keep different ones, at least one sees the other. */
  private async deleteSurplusCopies(): Promise<void> {
    const { target } = this.context;
    // A restore lists the copies of a chunk again only once, so repeated prunes could keep it from finding any.
    if (this.duplicated.length === 0 || (await listNames(target, RESTORING)).length > 0) return;
    const kept = new Map<string, string>();
    await forEachBounded(this.duplicated, PARALLEL_READS, async (copies) => {
      // A retrieved file is readable only for some days.
      for (const { name } of copies.filter(({ isArchived }) => !isArchived)) {
        this.report();
        if (!this.remaining.has(name) && (await isIntact(target, name))) return void kept.set(hashOf(name), name);
      }
    });
    const surplus = this.duplicated.flat().filter(({ name }) => (kept.get(hashOf(name)) ?? name) !== name);
    await this.delete(surplus, async (announced) => {
      // In this order: a deletion list disappears only after its deletions.
      const unusable = await readUnusable(target);
      const safe: ChunkFile[] = [];
      await forEachBounded(announced, PARALLEL_LOOKUPS, async (file) => {
        this.report();
        const name = kept.get(hashOf(file.name))!;
        if (!unusable.has(name) && (await target.stat(chunkKey(name))) !== null) safe.push(file);
      });
      // The writer of a kept file may have died before its sync.
      for (const shard of new Set(safe.map(({ name }) => shardOf(name)))) await target.sync(shard);
      return safe;
    });
  }

  /** Consumes `files`. Returns false if some remain, because a full bucket refuses every deletion list. */
  private async delete(files: ChunkFile[], decide: Decision): Promise<boolean> {
    const { target } = this.context;
    while (files.length > 0) {
      const { lists, count } = await this.announce(files);
      if (count === 0) return false;
      await forEachBounded(await decide(files.splice(0, count)), PARALLEL_LOOKUPS, this.remove);
      // After a failure the lists stay, because a deletion that timed out may still take effect.
      await forEachBounded(lists, PARALLEL_REQUESTS, (list) => target.remove(list));
    }
    return true;
  }

  private readonly remove = async (file: ChunkFile): Promise<void> => {
    const { target } = this.context;
    const { sizeBytes } = await withStatus(target, file);
    await target.remove(chunkKey(file.name));
    this.remaining.delete(file.name);
    this.totals.removedChunks++;
    this.totals.freedBytes += sizeBytes ?? 0;
    this.report();
  };

  /** On a full target, announces only the first files. Their deletion frees the space for the next lists. */
  private async announce(files: readonly ChunkFile[]): Promise<{ lists: string[]; count: number }> {
    const lists: string[] = [];
    let count = 0;
    for (let length = MAX_LIST_ENTRIES; count < files.length && lists.length < ROUND_FILES / MAX_LIST_ENTRIES; ) {
      const names = files.slice(count, count + length).map(({ name }) => name);
      try {
        lists.push(await writeDeletionList(this.context.target, names));
        count += names.length;
      } catch (error) {
        if (!hasCode(error, 'no-space')) throw error;
        if (count > 0 || (names.length === 1 && error instanceof FullBucketError)) break;
        if (names.length === 1) throw error;
        length = names.length >> 1;
      }
    }
    return { lists, count };
  }

  private readonly report = (): void => {
    this.context.signal.throwIfAborted();
    this.context.onProgress?.({ doneBytes: this.totals.freedBytes, totalBytes: null });
  };
}

/** Copies the name, which as a substring would keep the whole page of its listing in memory. */
const detach = (file: ChunkFile): ChunkFile => ({ ...file, name: Buffer.from(file.name).toString() });
