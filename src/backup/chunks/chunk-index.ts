/**
 * Finds the files of chunks: with one request each while they are few compared with the target, and otherwise by one
 * listing. The backups of a batch share an index, so an entry may be outdated. `completeness.ts` allows for that.
 */

import { HashTable, parseHex } from '../hash-table.ts';
import { CHUNKS } from '../target/format.ts';
import type { Target } from '../target/target.ts';
import { type ChunkFile, shardOf, tagOf } from './chunks.ts';
import { listChunks, listCopies, PAGE_ENTRIES, sampleChunks } from './listing.ts';
import { SizeChecker } from './sizes.ts';

/** The number of listed entries that are taken to cost as much as one request, in bytes and CPU time. */
const ENTRIES_PER_REQUEST = 32;
/** A larger target is listed in parallel, which takes at least one request for each shard. */
const MAX_SERIAL_ENTRIES = 16 * PAGE_ENTRIES;
const UNKNOWN_SIZE = 2 ** 31 - 1;
/** Is added to the size. */
const ARCHIVED = 2 ** 31;

const formatWord = (word: number) => word.toString(16).padStart(8, '0');

export class ChunkIndex {
  readonly sizes: SizeChecker;
  private readonly target: Target;
  /** The two halves of each file's tag, and its size. */
  private readonly files = new HashTable(3);
  /** The listings that have started, by directory. */
  private readonly listings = new Map<string, Promise<void>>();
  private readonly uploads = new Map<string, Promise<unknown>>();
  /** Three lower bounds of the number of lookups. */
  private readonly demand: { readonly expected: number; announced: number; served: number };
  private sampling: Promise<void> | null = null;
  private estimatedFiles: number | null = null;

  /** `expectedChunks` is the number of lookups by all users of this index, as far as it is known. */
  constructor(target: Target, expectedChunks = 0, sizes = new SizeChecker(target)) {
    this.target = target;
    this.sizes = sizes;
    this.demand = { expected: expectedChunks, announced: 0, served: 0 };
  }

  /** Announces the lookups of one user. */
  expect(chunks: number): void {
    this.demand.announced += chunks;
  }

  /** Returns an empty index, all of whose entries will be newer than this call. */
  renewed(expectedChunks: number): ChunkIndex {
    const index = new ChunkIndex(this.target, expectedChunks, this.sizes);
    index.estimatedFiles = this.estimatedFiles;
    return index;
  }

  async copiesOf(hash: string): Promise<ChunkFile[]> {
    this.demand.served++;
    if (!this.target.listsByPrefix || (await this.prefersListing())) await this.list(this.directoryOf(hash));
    else if (!this.files.has(hash)) for (const file of await listCopies(this.target, hash)) this.record(file);
    return this.cachedCopiesOf(hash);
  }

  /** Makes no request. */
  cachedCopiesOf(hash: string): ChunkFile[] {
    return this.files.get(hash).map((record) => ({
      name: `${hash}.${formatWord(record[0]!)}${formatWord(record[1]!)}`,
      sizeBytes: record[2] === UNKNOWN_SIZE ? null : record[2]! % ARCHIVED,
      isArchived: record[2]! >= ARCHIVED || undefined,
    }));
  }

  /** Returns true if a listing provides the sizes at a lower cost than one request for each chunk. */
  async prefersListing(): Promise<boolean> {
    const { expected, announced, served } = this.demand;
    const affordable = Math.max(expected, announced, served) * ENTRIES_PER_REQUEST;
    if (!this.target.listsByPrefix || affordable < PAGE_ENTRIES) return false;
    if (this.estimatedFiles === null) {
      this.sampling ??= this.sample().finally(() => {
        this.sampling = null;
      });
      await this.sampling;
    }
    return this.listings.size > 0 || affordable >= this.estimatedFiles!;
  }

  /** Records a file that was just written. */
  add(file: ChunkFile): void {
    if (this.estimatedFiles !== null) this.estimatedFiles++;
    this.record(file);
  }

  /** Drops the entries of a chunk that has no usable file. */
  forget(hash: string): void {
    this.files.delete(hash);
  }

  /** Serializes the uploads of one chunk, so that concurrent backups of clones send it once. */
  async exclusively(hash: string, upload: () => Promise<void>): Promise<void> {
    // A failure belongs to the backup that made the attempt.
    while (this.uploads.has(hash)) await Promise.allSettled([this.uploads.get(hash)]);
    const attempt = upload().finally(() => this.uploads.delete(hash));
    this.uploads.set(hash, attempt);
    await attempt;
  }

  private async sample(): Promise<void> {
    const sample = await sampleChunks(this.target);
    this.estimatedFiles = typeof sample === 'number' ? sample : sample.length;
    if (typeof sample === 'number') return;
    for (const file of sample) this.record(file);
    this.listings.set(CHUNKS, Promise.resolve());
  }

  private directoryOf(hash: string): string {
    return this.listings.has(CHUNKS) || (this.estimatedFiles ?? Infinity) <= MAX_SERIAL_ENTRIES
      ? CHUNKS
      : shardOf(hash);
  }

  private list(directory: string): Promise<void> {
    let listing = this.listings.get(directory);
    if (listing === undefined) {
      listing = this.load(directory);
      this.listings.set(directory, listing);
      // The callers receive the failure, and a later one tries again.
      listing.catch(() => this.listings.delete(directory));
    }
    return listing;
  }

  private async load(directory: string): Promise<void> {
    for await (const file of listChunks(this.target, directory)) this.record(file);
  }

  private record({ name, sizeBytes, isArchived }: ChunkFile): void {
    const tag = tagOf(name);
    const [high, low] = [parseHex(tag, 0, 8), parseHex(tag, 8, 8)];
    if (this.files.get(name).some((record) => record[0] === high && record[1] === low)) return;
    this.files.add(name, high, low, Math.min(sizeBytes ?? UNKNOWN_SIZE, UNKNOWN_SIZE) + (isArchived ? ARCHIVED : 0));
  }
}
