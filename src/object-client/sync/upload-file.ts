/** The upload of one file: in one request if it is small, and otherwise as a hashmap and the missing blocks. */
import { extname } from 'node:path/posix';
import { ArchipelagoError } from '../../base/index.ts';
import { blockLength, type Hashmap, indexBlocks, trimZeros } from '../blocks.ts';
import type { Container, Headers, RemoteObject } from '../container.ts';
import { isFatal } from '../failures.ts';
import { hashBlock, isSameContent, md5Of, merkleHash } from '../hashmap.ts';
import { type FileVersion, hasContent, isSameVersion, LocalFile, versionOf } from './local-file.ts';
import { fileMetadata, md5Metadata, metadataAfterChange, metadataOf, permissionMetadata } from './metadata.ts';
import type { Content } from './renames.ts';
import { type Advance, PARALLEL_BLOCKS, type SyncRun } from './run.ts';
import { SMALL_FILE_BYTES, uploadByHashmap } from './upload-steps.ts';

interface Upload {
  readonly path: string;
  readonly name: string;
  readonly bytes: number;
  /** The object that has the name now. */
  readonly existing: RemoteObject | null;
  /** See `LocalEntry`. */
  readonly modeMask?: number | undefined;
  /** See `SyncOptions`. */
  readonly verifies: boolean;
}

/** Also returns null if the user may write the object but not read it. */
export async function findReplaced(container: Container, name: string): Promise<RemoteObject | null> {
  const found = await container.stat(name).catch(ignoreDamage);
  return typeof found === 'string' ? null : found;
}

/** The file is open only during each step, because a run compares all files before it sends the first. */
export class FileUpload implements Content {
  readonly path: string;
  readonly name: string;
  bytes: number;
  existing: RemoteObject | null;
  private readonly run: SyncRun;
  private readonly container: Container;
  private readonly modeMask: number;
  private readonly verifies: boolean;
  private readonly advance: Advance;
  private hashed: { readonly hashmap: Hashmap; readonly version: FileVersion } | null = null;
  private stored: Hashmap | null | undefined;
  /** The version of the file whose content the object has, but with damage. */
  private repaired: FileVersion | null = null;

  constructor(run: SyncRun, container: Container, upload: Upload, advance: Advance) {
    this.run = run;
    this.container = container;
    this.path = upload.path;
    this.name = upload.name;
    this.bytes = upload.bytes;
    this.existing = upload.existing;
    this.modeMask = upload.modeMask ?? 0o777;
    this.verifies = upload.verifies;
    this.advance = advance;
  }

  get isRepair(): boolean {
    return this.repaired !== null;
  }

  async isUnchanged(): Promise<boolean> {
    if (this.existing === null || this.existing.isFolderMarker) return false;
    return LocalFile.use(this.path, async (file) => {
      if (!(await (file.bytes <= SMALL_FILE_BYTES ? this.isStoredWhole(file) : this.isStoredInBlocks(file))))
        return false;
      if (this.verifies && (await this.container.isDamaged(this.name))) this.repaired = versionOf(file.stats);
      return !this.isRepair;
    });
  }

  identify(): Promise<string> {
    return LocalFile.use(this.path, async (file) => {
      if (file.bytes !== this.bytes) throw file.changedError();
      return merkleHash((await this.hash(file)).hashes);
    });
  }

  /** Returns the headers for a copy of `origin`, which has the content that `identify` has found. */
  headers(origin: RemoteObject): Promise<Headers> {
    return LocalFile.use(this.path, async (file) => {
      if (!isSameVersion(file.stats, this.hashed!.version)) throw file.changedError();
      await this.loadHeaders();
      if (this.existing?.isFolderMarker === false) return this.headersOf(file);
      return { ...(await metadataAfterRename(origin, this.name)), ...this.attributesOf(file) };
    });
  }

  send(): Promise<void> {
    return LocalFile.use(this.path, (file) => {
      this.bytes = file.bytes;
      return file.bytes <= SMALL_FILE_BYTES ? this.sendWhole(file) : this.sendBlocks(file);
    });
  }

  finish(): void {
    this.run.record('copy', this.container.describe(this.name), this.bytes);
    this.advance(1);
  }

  private async isStoredWhole(file: LocalFile): Promise<boolean> {
    const content = await file.readAll(this.run);
    // A listing shows a dynamic large object as empty.
    if (file.bytes === 0 || this.verifies) await this.loadHeaders();
    if (this.existing?.bytes !== file.bytes) return false;
    if (hasContent(this.existing, content)) return true;
    // The ETag of a multipart upload or a large object is no MD5.
    return this.existing.merkleHash === null && this.isStoredInBlocks(file);
  }

  private async isStoredInBlocks(file: LocalFile): Promise<boolean> {
    const hasHash = async () =>
      this.existing?.bytes === file.bytes && this.existing.merkleHash === merkleHash((await this.hash(file)).hashes);
    if (await hasHash()) return true;
    await this.loadHeaders();
    if (this.existing?.merkleHash !== null) return hasHash();
    // A hashmap that the server has to compute also makes the object's blocks available to the upload.
    const stored = await this.storedHashmap();
    return stored?.bytes === file.bytes && isSameContent(stored, await this.hash(file));
  }

  /** Hashing counts as the first half of the work, and the MD5 as a quarter. */
  private async hash(file: LocalFile): Promise<Hashmap> {
    if (this.hashed !== null && isSameVersion(this.hashed.version, file.stats)) return this.hashed.hashmap;
    const { maxHashmapBytes } = this.container;
    if (file.bytes > maxHashmapBytes)
      throw new ArchipelagoError('invalid-argument', `${file.path} is larger than ${maxHashmapBytes} bytes`, {
        hint: 'upload it with `swift` or `rclone`',
      });
    const hashmap = await file.hash(this.run, (fraction) => this.advance(fraction / 2));
    file.checkUnchanged();
    this.hashed = { hashmap, version: versionOf(file.stats) };
    return hashmap;
  }

  private async sendWhole(file: LocalFile): Promise<void> {
    const content = await file.readAll(this.run);
    file.checkUnchanged();
    if (!this.run.options.isDryRun)
      await this.container.put(this.name, content, { ...(await this.headersOf(file)), etag: md5Of(content) });
    this.run.result.transferredBytes += content.byteLength;
  }

  private async sendBlocks(file: LocalFile): Promise<void> {
    const hashmap = await this.hash(file);
    if (this.run.options.isDryRun) return this.estimate(hashmap);
    await this.commit(file, hashmap).catch(async (error) => {
      // After an interruption or a failure of the server the blocks stay, so that the next run resumes.
      if (!isFatal(error) && error.code !== 'io-error') await this.container.abortUpload(this.name);
      throw error;
    });
  }

  private async commit(file: LocalFile, hashmap: Hashmap): Promise<void> {
    const headers = await this.headersOf(file);
    await uploadByHashmap(hashmap, {
      subject: this.container.describe(this.name),
      parallelBlocks: PARALLEL_BLOCKS,
      putHashmap: () => this.container.putHashmap(this.name, hashmap, headers, this.run.options.verifies),
      sendBlock: async (index, missingBlocks) => {
        await this.run.withBuffer((buffer) => this.sendBlock(file, index, hashmap.hashes[index]!, buffer));
        this.advance(1 / missingBlocks / (this.needsMd5(file) ? 4 : 2));
      },
      checkUnchanged: () => file.checkUnchanged(),
    });
  }

  private async sendBlock(file: LocalFile, index: number, hash: string, buffer: Buffer): Promise<void> {
    const block = trimZeros(await file.readBlock(index, buffer));
    if (hashBlock(block) !== hash) throw file.changedError();
    await this.container.postBlock(this.name, block, hash);
    this.run.result.transferredBytes += block.byteLength;
  }

  /** Counts an upper bound: only a PUT would show which blocks are damaged, or available from other objects. */
  private async estimate(hashmap: Hashmap): Promise<void> {
    const known = new Set(this.isRepair ? [] : (await this.storedHashmap())?.hashes);
    for (const [hash, [index]] of indexBlocks(hashmap))
      if (!known.has(hash)) this.run.result.transferredBytes += blockLength(hashmap.bytes, index!);
  }

  private async loadHeaders(): Promise<void> {
    if (this.existing?.headers === null) this.existing = await findReplaced(this.container, this.name);
  }

  private async storedHashmap(): Promise<Hashmap | null> {
    if (this.existing !== null && this.stored === undefined)
      this.stored = (await this.container.getHashmap(this.name).catch(ignoreDamage))?.hashmap ?? null;
    return this.stored ?? null;
  }

  private async headersOf(file: LocalFile): Promise<Headers> {
    await this.loadHeaders();
    const replaced = this.existing?.isFolderMarker === false ? this.existing : null;
    if (replaced !== null && this.repaired !== null && isSameVersion(this.repaired, file.stats))
      return { ...metadataOf(replaced), ...this.attributesOf(file) };
    const md5 = this.needsMd5(file) && (await file.md5(this.run, (fraction) => this.advance(fraction / 4)));
    return {
      ...(replaced && metadataAfterChange(replaced, await file.readSignature())),
      ...(md5 && md5Metadata(md5, file.stats.mtimeMs, replaced)),
      ...this.attributesOf(file),
    };
  }

  private attributesOf({ stats }: LocalFile): Headers {
    return { ...fileMetadata(stats.mtimeMs), ...permissionMetadata(stats.mode & this.modeMask) };
  }

  /** The ETag of a small file is its MD5. */
  private needsMd5({ bytes }: LocalFile): boolean {
    return bytes > SMALL_FILE_BYTES && this.run.options.storesMd5 !== false;
  }
}

/** A copy on the server would keep the content type of the old extension. */
async function metadataAfterRename(object: RemoteObject, name: string): Promise<Headers> {
  if (extname(name) === extname(object.name)) return metadataOf(object);
  const { default: mime } = await import('mime');
  return { ...metadataOf(object), 'content-type': mime.getType(extname(name)) ?? 'application/octet-stream' };
}

/** A damaged or deleted object must not prevent its own replacement. */
function ignoreDamage(error: unknown): null {
  if (error instanceof ArchipelagoError && ['io-error', 'conflict', 'not-found', 'forbidden'].includes(error.code))
    return null;
  throw error;
}
