/** The download of one object. It takes each block from the partial file, a local file, or else the server. */
import { constants, linkSync, lstatSync, renameSync, unlinkSync } from 'node:fs';
import { copyFile, lutimes } from 'node:fs/promises';
import { ArchipelagoError, forEachBounded } from '../../base/index.ts';
import { blockLength, type Hashmap, indexBlocks, trimZeros, ZERO_HASH } from '../blocks.ts';
import type { Container, RemoteObject } from '../container.ts';
import { ignoreUnlessFatal } from '../failures.ts';
import { hashBlock, merkleHash } from '../hashmap.ts';
import { checkExamined, hasContent, LocalFile, versionOf } from './local-file.ts';
import { entryOf, type LocalEntry } from './local-tree.ts';
import { hasMd5Etag, permissionsOf } from './metadata.ts';
import { ignoreUnsupported, PartialFile } from './partial-file.ts';
import { type Content, temporaryName } from './renames.ts';
import { type Advance, PARALLEL_BLOCKS, type SyncRun } from './run.ts';
import { SMALL_FILE_BYTES } from './upload-steps.ts';

interface Download {
  readonly name: string;
  readonly path: string;
  readonly object: RemoteObject;
  /** The regular file that had the name when the run began. */
  readonly replaced: LocalEntry | null;
}

/** A file of the destination, whose content a download may reuse. */
export class LocalOrigin implements Content {
  readonly entry: LocalEntry;
  readonly name: string;
  readonly bytes: number;
  isTemporary = false;
  private readonly run: SyncRun;
  private hashmap: Hashmap | null = null;

  constructor(run: SyncRun, entry: LocalEntry) {
    this.run = run;
    this.entry = entry;
    this.name = entry.name;
    this.bytes = entry.bytes;
  }

  get path(): string {
    return this.entry.path;
  }

  async hash(advance?: Advance): Promise<Hashmap> {
    this.hashmap ??= await LocalFile.use(this.path, (file) => file.hash(this.run, advance));
    return this.hashmap;
  }

  async identify(): Promise<string> {
    return merkleHash((await this.hash()).hashes);
  }

  /** Gives the content a second name, so that it stays if the file is replaced and the run then fails. */
  async preserve(): Promise<LocalOrigin | null> {
    if (this.run.options.isDryRun) return this;
    if (!checkExamined(this.path, this.entry.version)) return null;
    const path = temporaryName(this.path);
    try {
      linkSync(this.path, path);
      this.entry.version = versionOf(lstatSync(path));
    } catch {
      // The file system has no hard links, or the file belongs to another user.
      await copyFile(this.path, path, constants.COPYFILE_EXCL);
    }
    const copy = new LocalOrigin(this.run, entryOf(path, this.name, lstatSync(path)));
    copy.hashmap = this.hashmap;
    copy.isTemporary = true;
    return copy;
  }

  removeIfTemporary(): void {
    if (this.isTemporary && checkExamined(this.path, this.entry.version)) unlinkSync(this.path);
  }

  /** Returns null if the file cannot be read any more. The server then has the content. */
  open(): LocalFile | null {
    try {
      return LocalFile.open(this.path);
    } catch {
      return null;
    }
  }
}

export class FileDownload implements Content {
  readonly name: string;
  readonly path: string;
  readonly replaced: LocalOrigin | null;
  private readonly run: SyncRun;
  private readonly container: Container;
  private readonly advance: Advance;
  private object: RemoteObject;
  /** The replaced file, while it is open. */
  private old: LocalFile | null = null;

  constructor(run: SyncRun, container: Container, { name, path, object, replaced }: Download, advance: Advance) {
    this.run = run;
    this.container = container;
    this.name = name;
    this.path = path;
    this.object = object;
    this.replaced = replaced && new LocalOrigin(run, replaced);
    this.advance = advance;
  }

  get bytes(): number {
    return this.object.bytes;
  }

  async isUnchanged(): Promise<boolean> {
    // A listing shows a dynamic large object as empty.
    if (this.bytes === 0) await this.loadHeaders();
    if (this.replaced?.bytes !== this.bytes) return false;
    if (this.bytes <= SMALL_FILE_BYTES) {
      const isSame = async (file: LocalFile) =>
        file.bytes === this.bytes && hasContent(this.object, await file.readAll(this.run));
      if (await LocalFile.use(this.path, isSame)) return true;
      if (this.object.merkleHash !== null) return false;
    }
    const present = await this.replaced.hash((fraction) => this.advanceHalf(fraction));
    return merkleHash(present.hashes) === (await this.identify()) && present.bytes === this.bytes;
  }

  async identify(): Promise<string> {
    if (this.object.merkleHash !== null) return this.object.merkleHash;
    const { object, hashmap } = await this.container.getHashmap(this.object.name);
    const hash = merkleHash(hashmap.hashes);
    this.object = { ...object, merkleHash: hash };
    return hash;
  }

  /** Returns false if the object has changed since `identify`, or if the file cannot be renamed. */
  async rename({ entry }: LocalOrigin): Promise<boolean> {
    if (this.run.options.isDryRun) return true;
    const { merkleHash: identified } = this.object;
    if ((await this.loadHeaders().catch(ignoreUnlessFatal)) === null) return false;
    if (this.object.merkleHash !== identified || this.bytes !== entry.bytes) return false;
    try {
      checkExamined(entry.path, entry.version);
      checkExamined(this.path, null);
      renameSync(entry.path, this.path);
    } catch {
      // The file has changed, or is on another file system. The copy and the deletion report what remains wrong.
      return false;
    }
    // The time of a hard link is also that of other files.
    const modifiedAt = entry.version?.nlink === 1 ? modificationTime(this.object) : null;
    if (modifiedAt !== null) await lutimes(this.path, modifiedAt, modifiedAt).catch(ignoreUnsupported);
    return true;
  }

  async receive(origin: LocalOrigin | null): Promise<void> {
    const reused = origin?.open() ?? null;
    try {
      const { replaced } = this;
      this.old =
        replaced !== null && checkExamined(this.path, replaced.entry.version) ? LocalFile.open(this.path) : null;
      if (origin !== null && reused !== null) return await this.receiveBlocks(reused, await origin.hash());
      if (this.bytes <= SMALL_FILE_BYTES && (await this.receiveWhole())) return;
      const present = this.old && (await replaced!.hash((fraction) => this.advanceHalf(fraction)));
      await this.receiveBlocks(this.old, present);
    } finally {
      reused?.close();
      this.old?.close();
      this.old = null;
    }
  }

  finish(): void {
    this.run.record('copy', this.path, this.bytes);
    this.advance(1);
  }

  /** Hashing the old file counts as the first half of the work. */
  private advanceHalf(fraction: number): void {
    this.advance(this.replaced === null ? fraction : fraction / 2);
  }

  private async loadHeaders(): Promise<void> {
    const { name, headers } = this.object;
    const object = headers === null ? await this.container.stat(name) : this.object;
    if (typeof object === 'string')
      throw new ArchipelagoError('not-found', `${this.container.describe(name)} is no longer available`);
    this.object = object;
  }

  /** Returns false if the object has grown, or if its headers have no checksum that confirms the content. */
  private async receiveWhole(): Promise<boolean> {
    if (this.object.merkleHash === null && !hasMd5Etag(this.object)) return false;
    if (!this.run.options.isDryRun) {
      const received = await this.container.get(this.object.name, SMALL_FILE_BYTES);
      if (received === null || !hasContent(received.object, received.content)) return false;
      const { object, content } = received;
      await this.replace(object, [hashBlock(content)], (partial) => partial.writeBlock(0, content));
    }
    this.run.result.transferredBytes += this.bytes;
    return true;
  }

  /** `present` is the hashmap of the `local` file. */
  private async receiveBlocks(local: LocalFile | null, present: Hashmap | null): Promise<void> {
    const { object, hashmap } = await this.container.getHashmap(this.object.name);
    const reusable = indexBlocks(present ?? { bytes: 0, hashes: [] });
    const wanted = indexBlocks(hashmap);
    if (this.run.options.isDryRun) {
      for (const [hash, [index]] of wanted)
        if (!reusable.has(hash)) this.run.result.transferredBytes += blockLength(object.bytes, index!);
      return;
    }
    const fill = (partial: PartialFile, complete: ReadonlySet<number>) =>
      forEachBounded(wanted, PARALLEL_BLOCKS, async ([hash, indexes]) => {
        const missing = indexes.filter((index) => !complete.has(index));
        const resumedIndex = indexes.find((index) => complete.has(index));
        if (missing.length > 0)
          await this.run.withBuffer(async (buffer) => {
            const data =
              (await readVerified(partial.resumed, resumedIndex, hash, buffer)) ??
              // The local file may have shrunk since it was hashed. The server has the block too.
              (await readVerified(local, reusable.get(hash)?.[0], hash, buffer).catch(() => null)) ??
              (await this.fetchBlock(object, missing[0]!, hash));
            for (const index of missing) {
              if (data.byteLength > blockLength(object.bytes, index)) throw this.misfitError(object);
              await partial.writeBlock(index, data);
            }
          });
        this.advanceHalf(1 / wanted.size);
      });
    await this.replace(object, hashmap.hashes, fill);
  }

  private async fetchBlock(object: RemoteObject, index: number, hash: string): Promise<Uint8Array> {
    const block = await this.container.getBlock(object, index, (data) => hashBlock(data) === hash);
    this.run.result.transferredBytes += block.byteLength;
    return trimZeros(block);
  }

  private misfitError({ name }: RemoteObject): ArchipelagoError {
    return new ArchipelagoError('corrupt', `${this.container.describe(name)}: its hashmap does not fit its size`);
  }

  /** `fill` must write every block that is neither zeros nor `complete`. */
  private async replace(
    object: RemoteObject,
    hashes: readonly string[],
    fill: (partial: PartialFile, complete: ReadonlySet<number>) => Promise<void>,
  ): Promise<void> {
    // The replacement of an existing file is private until it gets that file's permissions.
    const partial = await PartialFile.open(this.path, object.bytes, this.old === null ? permissionsOf(object) : 0o600);
    try {
      await fill(partial, await this.resume(partial, hashes));
      await partial.commit(modificationTime(object), this.old?.stats ?? null, this.replaced?.entry.version ?? null);
      this.object = { ...object, headers: null };
    } finally {
      await partial.close();
    }
  }

  /** Returns the indexes of the blocks that an earlier run has completed, and clears the other blocks. */
  private async resume(partial: PartialFile, hashes: readonly string[]): Promise<Set<number>> {
    const complete = new Set<number>();
    const { resumed } = partial;
    if (resumed === null) return complete;
    await forEachBounded(hashes.entries(), PARALLEL_BLOCKS, ([index, wantedHash]) =>
      this.run.withBuffer(async (buffer) => {
        const block = await resumed.readBlock(index, buffer);
        const hash = hashBlock(block);
        if (hash === wantedHash) complete.add(index);
        else if (hash !== ZERO_HASH) await partial.clearBlock(index, block);
      }),
    );
    return complete;
  }
}

/** Returns the block without its trailing zeros, or null if the file does not have it any more. */
async function readVerified(file: LocalFile | null, index: number | undefined, hash: string, buffer: Buffer) {
  if (file === null || index === undefined) return null;
  const block = trimZeros(await file.readBlock(index, buffer));
  return hashBlock(block) === hash ? block : null;
}

/** Returns the seconds that `swift`, `rclone` or `sync` have stored, or else the time of the upload. */
function modificationTime({ headers }: RemoteObject): Date | number | null {
  const stored = String(headers?.['x-object-meta-mtime']);
  // Node would take a negative number for the present time.
  if (/^-?\d{1,11}(\.\d+)?$/.test(stored)) return Number(stored) < 0 ? new Date(Number(stored) * 1000) : Number(stored);
  const uploadedMs = Date.parse(String(headers?.['last-modified']));
  return Number.isNaN(uploadedMs) ? null : new Date(uploadedMs);
}
