/** The download of one object. It takes each block from the partial file, the old file or the server, in that order. */
import { ArchipelagoError, forEachBounded } from '../../base/index.ts';
import type { Container, RemoteObject } from '../container.ts';
import { blockLength, hashBlock, indexBlocks, isSameContent, merkleHash, trimZeros, ZERO_HASH } from '../hashmap.ts';
import { hasContent, LocalFile } from './local-file.ts';
import { PartialFile } from './partial-file.ts';
import { type Advance, PARALLEL_BLOCKS, SMALL_FILE_BYTES, type SyncRun } from './run.ts';

export interface Download {
  readonly path: string;
  readonly bytes: number;
  readonly object: RemoteObject;
}

/** `exists` says whether the path has a regular file. */
export async function downloadFile(
  run: SyncRun,
  container: Container,
  { path, object, exists }: Download & { readonly exists: boolean },
  advance: Advance,
): Promise<void> {
  const old = exists ? await LocalFile.open(path) : null;
  const outcome = await new FileDownloader(run, container, path, old)
    .receive(object, advance)
    .finally(() => old?.close());
  if (outcome === 'unchanged') run.result.unchanged++;
  else run.record('copy', path, outcome.bytes);
}

type Outcome = 'unchanged' | { readonly bytes: number };

class FileDownloader {
  private readonly run: SyncRun;
  private readonly container: Container;
  private readonly path: string;
  private readonly old: LocalFile | null;

  constructor(run: SyncRun, container: Container, path: string, old: LocalFile | null) {
    this.run = run;
    this.container = container;
    this.path = path;
    this.old = old;
  }

  async receive(listed: RemoteObject, advance: Advance): Promise<Outcome> {
    // A listing shows a dynamic large object as empty.
    const object = listed.bytes === 0 && listed.headers === null ? await this.container.stat(listed.name) : listed;
    if (typeof object === 'string')
      throw new ArchipelagoError('not-found', `${this.container.describe(listed.name)} is no longer available`);
    return (
      (object.bytes <= SMALL_FILE_BYTES ? await this.receiveWhole(object) : null) ?? this.receiveBlocks(object, advance)
    );
  }

  /** Returns null if the object has grown, or if its headers have no checksum that confirms the content. */
  private async receiveWhole(listed: RemoteObject): Promise<Outcome | null> {
    const present = this.old?.bytes === listed.bytes ? await this.old.readAll() : null;
    if (present !== null && hasContent(listed, present)) return 'unchanged';
    if (listed.merkleHash === null && !hasMd5(listed)) return null;
    if (this.run.options.isDryRun) {
      this.run.result.transferredBytes += listed.bytes;
      return listed;
    }
    const received = await this.container.get(listed.name, SMALL_FILE_BYTES);
    if (received === null || !hasContent(received.object, received.content)) return null;
    const { object, content } = received;
    this.run.result.transferredBytes += object.bytes;
    await this.replace(object, [hashBlock(content)], (partial) => partial.writeBlock(0, content));
    return object;
  }

  /** Hashing the old file counts as the first half of the work. */
  private async receiveBlocks(listed: RemoteObject, advance: Advance): Promise<Outcome> {
    const advanceHalf: Advance = (fraction) => advance(this.old === null ? fraction : fraction / 2);
    const present = (await this.old?.hash(this.run, advanceHalf)) ?? null;
    if (present?.bytes === listed.bytes && merkleHash(present.hashes) === listed.merkleHash) return 'unchanged';
    const { object, hashmap } = await this.container.getHashmap(listed.name);
    if (present !== null && isSameContent(present, hashmap)) return 'unchanged';
    const reusable = indexBlocks(present ?? { bytes: 0, hashes: [] });
    const wanted = indexBlocks(hashmap);
    if (this.run.options.isDryRun) {
      for (const [hash, [index]] of wanted)
        if (!reusable.has(hash)) this.run.result.transferredBytes += blockLength(object.bytes, index!);
      return object;
    }
    const fill = (partial: PartialFile, complete: ReadonlySet<number>) =>
      forEachBounded(wanted, PARALLEL_BLOCKS, async ([hash, indexes]) => {
        const missing = indexes.filter((index) => !complete.has(index));
        const resumedIndex = indexes.find((index) => complete.has(index));
        if (missing.length > 0)
          await this.run.withBuffer(async (buffer) => {
            const data =
              (await readVerified(partial.resumed, resumedIndex, hash, buffer)) ??
              (await readVerified(this.old, reusable.get(hash)?.[0], hash, buffer)) ??
              (await this.fetchBlock(object, missing[0]!, hash));
            for (const index of missing) {
              if (data.byteLength > blockLength(object.bytes, index)) throw this.misfitError(object);
              await partial.writeBlock(index, data);
            }
          });
        advanceHalf(1 / wanted.size);
      });
    await this.replace(object, hashmap.hashes, fill);
    return object;
  }

  private async fetchBlock(object: RemoteObject, index: number, hash: string): Promise<Uint8Array> {
    const block = await this.container.getBlock(object, index, hash);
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
    const partial = await PartialFile.open(this.path, object.bytes, this.old !== null);
    try {
      await fill(partial, await this.resume(partial, hashes));
      await partial.commit(modificationTime(object), this.old?.stats ?? null);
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

/** The ETag of a large object looks like an MD5, but is quoted. A listing does not show the difference. */
function hasMd5({ etag, headers }: RemoteObject): boolean {
  return /^[0-9a-f]{32}$/.test(etag) && headers?.etag?.startsWith('"') !== true;
}

/** Returns the seconds that `swift`, `rclone` or `sync` have stored, or else the time of the upload. */
function modificationTime({ headers }: RemoteObject): Date | number | null {
  const stored = String(headers?.['x-object-meta-mtime']);
  // Node would take a negative number for the present time.
  if (/^-?\d{1,11}(\.\d+)?$/.test(stored)) return Number(stored) < 0 ? new Date(Number(stored) * 1000) : Number(stored);
  const uploadedMs = Date.parse(headers?.['last-modified'] ?? '');
  return Number.isNaN(uploadedMs) ? null : new Date(uploadedMs);
}
