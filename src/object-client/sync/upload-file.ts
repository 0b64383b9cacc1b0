/** The upload of one file: in one request if it is small, and otherwise as a hashmap and the missing blocks. */
import { ArchipelagoError, forEachBounded } from '../../base/index.ts';
import type { Container, RemoteObject } from '../container.ts';
import { blockLength, type Hashmap, hashBlock, indexBlocks, isSameContent, merkleHash, trimZeros } from '../hashmap.ts';
import { unexpectedResponse } from '../session.ts';
import { hasContent, LocalFile } from './local-file.ts';
import { type Advance, PARALLEL_BLOCKS, SMALL_FILE_BYTES, type SyncRun } from './run.ts';

/** Blocks can be missing again: they expire after a day, and the server may find a stored one damaged. */
const MAX_ROUNDS = 4;
/** The headers that describe an object, and so outlive a change of its content. */
const KEPT_HEADERS = /^(x-object-meta-.*|content-(type|disposition|encoding|language)|cache-control|x-robots-tag)$/;

export interface Upload {
  readonly path: string;
  readonly name: string;
  readonly bytes: number;
  /** The object that has the name now. */
  readonly existing: RemoteObject | null;
  /** See `SyncOptions`. */
  readonly verifies: boolean;
}

export async function uploadFile(run: SyncRun, container: Container, upload: Upload, advance: Advance): Promise<void> {
  const file = await LocalFile.open(upload.path);
  const uploader = new FileUploader(run, container, file, upload);
  const sending = file.bytes <= SMALL_FILE_BYTES ? uploader.sendWhole() : uploader.sendBlocks(advance);
  const isChanged = await sending.finally(() => file.close());
  if (isChanged) run.record('copy', container.describe(upload.name), file.bytes);
  else run.result.unchanged++;
}

/** Also returns null if the user may write the object but not read it. */
export async function findReplaced(container: Container, name: string): Promise<RemoteObject | null> {
  const found = await container.stat(name).catch(ignoreDamage);
  return typeof found === 'string' ? null : found;
}

class FileUploader {
  private readonly run: SyncRun;
  private readonly container: Container;
  private readonly file: LocalFile;
  private readonly name: string;
  private readonly verifies: boolean;
  private existing: RemoteObject | null;

  constructor(run: SyncRun, container: Container, file: LocalFile, { name, existing, verifies }: Upload) {
    this.verifies = verifies;
    this.run = run;
    this.container = container;
    this.file = file;
    this.name = name;
    this.existing = existing;
  }

  /** Returns false if the object has the content already. */
  async sendWhole(): Promise<boolean> {
    const content = await this.file.readAll();
    await this.file.checkUnchanged();
    const isStored = () => this.existing?.isFolderMarker === false && hasContent(this.existing, content);
    // A listing shows a dynamic large object as empty.
    if (content.byteLength > 0 && isStored() && !this.verifies) return false;
    await this.loadHeaders();
    if (isStored() && !(await this.isDamaged())) return false;
    if (!this.run.options.isDryRun) await this.container.put(this.name, content, this.headers());
    this.run.result.transferredBytes += content.byteLength;
    return true;
  }

  /** Returns false if the object has the content already. Hashing counts as the first half of the work. */
  async sendBlocks(advance: Advance): Promise<boolean> {
    const { maxHashmapBytes } = this.container;
    if (this.file.bytes > maxHashmapBytes)
      throw new ArchipelagoError('invalid-argument', `${this.file.path} is larger than ${maxHashmapBytes} bytes`, {
        hint: 'upload it with `swift` or `rclone`',
      });
    const hashmap = await this.file.hash(this.run, (fraction) => advance(fraction / 2));
    await this.file.checkUnchanged();
    const { isDryRun } = this.run.options;
    const isStored = this.existing?.bytes === hashmap.bytes && this.existing.merkleHash === merkleHash(hashmap.hashes);
    if (isStored && !(await this.isDamaged())) return false;
    await this.loadHeaders();
    // A hashmap that the server has to compute also makes the object's blocks available to the upload.
    const needsHashmap = !isStored && (isDryRun || this.existing?.merkleHash === null);
    const stored = needsHashmap ? await this.storedHashmap() : null;
    if (stored !== null && isSameContent(stored, hashmap) && !(await this.isDamaged())) return false;
    if (isDryRun) this.estimate(hashmap, stored);
    else await this.commit(hashmap, (fraction) => advance(fraction / 2));
    return true;
  }

  private async commit(hashmap: Hashmap, advance: Advance): Promise<void> {
    const indexes = indexBlocks(hashmap);
    for (let round = 1; ; round++) {
      const missing = await this.container.putHashmap(this.name, hashmap, this.headers());
      if (missing === null) return;
      const subject = this.container.describe(this.name);
      if (round === MAX_ROUNDS)
        throw new ArchipelagoError('io-error', `${subject}: the server still lacks ${missing.length} uploaded blocks`);
      await forEachBounded(new Set(missing), PARALLEL_BLOCKS, async (hash) => {
        const index = indexes.get(hash)?.[0];
        if (index === undefined) throw unexpectedResponse(subject);
        await this.run.withBuffer((buffer) => this.sendBlock(index, hash, buffer));
        advance(1 / missing.length);
      });
      await this.file.checkUnchanged();
    }
  }

  private async sendBlock(index: number, hash: string, buffer: Buffer): Promise<void> {
    const block = trimZeros(await this.file.readBlock(index, buffer));
    if (hashBlock(block) !== hash) throw this.file.changedError();
    await this.container.postBlock(this.name, block, hash);
    this.run.result.transferredBytes += block.byteLength;
  }

  /** Counts an upper bound: only a PUT would show which blocks the server has from other objects. */
  private estimate(hashmap: Hashmap, stored: Hashmap | null): void {
    const known = new Set(stored?.hashes);
    for (const [hash, [index]] of indexBlocks(hashmap))
      if (!known.has(hash)) this.run.result.transferredBytes += blockLength(hashmap.bytes, index!);
  }

  private async isDamaged(): Promise<boolean> {
    return this.verifies && this.container.isDamaged(this.name);
  }

  private async loadHeaders(): Promise<void> {
    if (this.existing?.headers === null) this.existing = await findReplaced(this.container, this.name);
  }

  private async storedHashmap(): Promise<Hashmap | null> {
    if (this.existing === null) return null;
    return (await this.container.getHashmap(this.name).catch(ignoreDamage))?.hashmap ?? null;
  }

  private headers(): Record<string, string> {
    const previous = this.existing?.isFolderMarker === false ? this.existing.headers : null;
    const kept = Object.entries(previous ?? {}).filter(([name]) => KEPT_HEADERS.test(name));
    const mtime = (Number(this.file.stats.mtimeNs / 1000n) / 1e6).toFixed(6);
    return { ...Object.fromEntries(kept.map(([name, value]) => [name, String(value)])), 'x-object-meta-mtime': mtime };
  }
}

/** A damaged or deleted object must not prevent its own replacement. */
function ignoreDamage(error: unknown): null {
  if (error instanceof ArchipelagoError && ['io-error', 'conflict', 'not-found', 'forbidden'].includes(error.code))
    return null;
  throw error;
}
