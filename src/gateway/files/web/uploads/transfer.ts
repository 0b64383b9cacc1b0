/**
 * One attempt to upload a file. Every write is conditional: the name must be free, or have the version that the user
 * has agreed to replace. A request is therefore safe to repeat, however late.
 */
import { BLOCK_BYTES } from '../../../../object-client/blocks.ts';
import { Container, type Headers, type RemoteObject } from '../../../../object-client/container.ts';
import type { Response, Session, StorageRequest } from '../../../../object-client/protocol.ts';
import { findGains, HIDING } from '../../../../object-client/readers.ts';
import { expectStatus, jsonOf } from '../../../../object-client/responses.ts';
import {
  fileMetadata,
  hasMd5Etag,
  MTIME,
  md5Metadata,
  metadataAfterChange,
} from '../../../../object-client/sync/metadata.ts';
import { SMALL_FILE_BYTES, uploadByHashmap } from '../../../../object-client/sync/upload-steps.ts';
import { formatBytes } from '../../../web/format.ts';
import { FolderGoneError } from '../folder-watch.ts';
import { type Digests, readRange } from './digests.ts';
import { affectsAll, changedError, statusOf, unreachableError } from './problems.ts';
import type { Upload } from './queue.ts';

const PARALLEL_BLOCKS = 3;
/** Sending a smaller file in vain costs less than asking first whether its name is free. */
const UNCHECKED_BYTES = 64 << 10;
const TRANSIENT_STATUSES = [408, 429, 502, 503, 504];
/** The pauses add up to five minutes. */
const MAX_RETRIES = 64;
const FIRST_PAUSE_MS = 250;
const MAX_PAUSE_MS = 5000;
/** For the numbered names of "keep both". */
const MAX_NAMES = 1000;

export interface Progress {
  readonly stage: 'checking' | 'hashing' | 'sending';
  /** The finished part of the stage. */
  readonly fraction: number;
  readonly sentBytes: number;
  readonly isRetrying: boolean;
}

export interface UploadRequest extends Omit<StorageRequest, 'body'> {
  /** The browser streams a blob from the disk, so it takes no memory in the page. */
  readonly body?: Uint8Array | Blob;
  onProgress?(fraction: number): void;
}

/** What an upload needs of the browser. */
export interface UploadTools {
  readonly session: Session;
  /**
   * Sends a request once, and returns null if no response arrives. `signal` must not abort a PUT in flight,
   * because the user must learn whether the file was stored.
   */
  send(request: UploadRequest, signal: AbortSignal): Promise<Response | null>;
  hash(file: File, options: { signal: AbortSignal; onProgress(fraction: number): void }): Promise<Digests | null>;
  /** Rejects if `signal` is aborted. */
  pause(ms: number, signal: AbortSignal): Promise<void>;
}

type Outcome = Pick<Upload, 'state'> & Partial<Pick<Upload, 'target' | 'existing'>>;

export class Transfer {
  private readonly tools: UploadTools;
  private readonly upload: Upload;
  private readonly report: (progress: Partial<Progress>) => void;
  private readonly container: Container;
  private readonly cancellation = new AbortController();
  private file!: File;
  private digests: Digests | null = null;
  /** The name for which the server may keep blocks. */
  private openName: string | null;
  private sentBytes = 0;
  private isCommitInDoubt = false;
  private isHidden = false;

  constructor(tools: UploadTools, upload: Upload, report: (progress: Partial<Progress>) => void) {
    this.tools = tools;
    this.upload = upload;
    this.report = report;
    this.openName = upload.transfer?.openName ?? null;
    this.container = this.containerWith(this.cancellation.signal);
  }

  get isCancelled(): boolean {
    return this.cancellation.signal.aborted;
  }

  cancel(): void {
    this.cancellation.abort();
    this.report({});
  }

  async run(): Promise<Outcome> {
    try {
      return await this.store();
    } catch (error) {
      // After an interruption the blocks stay, so that the next attempt resumes.
      const canResume = affectsAll(error) || statusOf(error) === 500 || error instanceof FolderGoneError;
      if (this.isCancelled || !canResume) await this.releaseBlocks();
      if (!this.isCancelled) throw error;
      if (this.isCommitInDoubt) throw new Error('Cancelled, but the server may have stored the file already.');
      return { state: 'cancelled' };
    }
  }

  /** Frees the quota that the sent blocks use. */
  async releaseBlocks(): Promise<void> {
    if (this.openName !== null) await this.containerWith(new AbortController().signal).abortUpload(this.openName);
    this.openName = null;
  }

  private async store(): Promise<Outcome> {
    const { source, target, keepsBoth } = this.upload;
    if (source.problem !== undefined) throw new Error(source.problem);
    const file = await source.open();
    if (file === null) throw changedError();
    this.file = file;
    if (file.size > this.container.maxHashmapBytes)
      throw new Error(`The page uploads files of up to ${formatBytes(this.container.maxHashmapBytes)}. Use rclone.`);
    if (target.name.endsWith('/')) {
      await this.upload.watch?.checkUnlessRecent(this.container);
      await this.container.putFolderMarker(target.name.slice(0, -1));
      return { state: 'stored' };
    }
    if (!keepsBoth) return this.storeAs(target.name);
    for (let number = 2; number <= MAX_NAMES; number++) {
      const name = numberedName(target.name, number);
      if (!(await this.prepareDuplicate(target.name, name))) continue;
      const { state } = await this.storeAs(name);
      if (state !== 'conflict') return { state, target: { ...target, name } };
    }
    throw new Error('The folder has too many files with this name. Rename yours, and choose it again.');
  }

  /** The second edition of a hidden file stays hidden. Returns false if the name cannot be used. */
  private async prepareDuplicate(original: string, name: string): Promise<boolean> {
    const check = { action: 'copy', folder: name.slice(0, name.lastIndexOf('/') + 1) } as const;
    const [gain] = await findGains(this.container, check, [[original, name]]);
    this.isHidden = gain?.canHide === true;
    if (gain?.isHidden && !gain.canHide && !gain.paths?.includes(name))
      throw new Error('More people could read this file than the existing one. Replace that, or rename yours.');
    return (gain === undefined || this.isHidden) && !(await this.container.hasObjects(`${name}/`));
  }

  private async storeAs(name: string): Promise<Outcome> {
    const { approved } = this.upload;
    const found = approved !== null || this.file.size > UNCHECKED_BYTES ? await this.container.stat(name) : 'missing';
    const replaced = typeof found === 'string' ? null : found;
    if (replaced !== null && !isSameVersion(replaced, approved)) return this.compareWith(replaced);
    try {
      await this.write(name, replaced);
      return { state: 'stored' };
    } catch (error) {
      if (statusOf(error) !== 412) throw error;
    }
    // The object may be the result of an earlier request whose response was lost.
    const current = await this.container.stat(name);
    if (current === 'missing') throw new Error('The file was deleted on the server during the upload.');
    return current === 'forbidden' ? { state: 'conflict', existing: null } : this.compareWith(current);
  }

  private async compareWith(existing: RemoteObject): Promise<Outcome> {
    return (await this.isStoredIn(existing)) ? { state: 'unchanged' } : { state: 'conflict', existing };
  }

  private async isStoredIn(object: RemoteObject): Promise<boolean> {
    const { size, lastModified } = this.file;
    if (object.bytes !== size || object.isFolderMarker) return false;
    // A changed image keeps its size, and the question should not wait until it is hashed.
    const hasSameTime = Math.abs(1000 * Number(object.headers?.[MTIME]) - lastModified) < 1000;
    if (size > 16 * BLOCK_BYTES && !hasSameTime && this.digests === null) return false;
    const { md5, hashes } = await this.hash();
    if (hasMd5Etag(object)) return md5 === object.etag;
    const stored = await this.storedHashmap(object.name);
    return stored?.bytes === size && stored.hashes.every((hash, index) => hash === hashes[index]);
  }

  private async storedHashmap(name: string) {
    try {
      // The server ends the response early if it finds damage, so more retries would not help.
      return (await this.containerWith(this.cancellation.signal, 2).getHashmap(name)).hashmap;
    } catch {
      // A damaged object must not prevent its own replacement.
      this.cancellation.signal.throwIfAborted();
      return null;
    }
  }

  private async hash(): Promise<Digests> {
    this.digests ??= await this.tools.hash(this.file, {
      signal: this.cancellation.signal,
      onProgress: (fraction) => this.report({ fraction }),
    });
    if (this.digests === null) throw changedError();
    return this.digests;
  }

  private async write(name: string, replaced: RemoteObject | null): Promise<void> {
    const { size, lastModified } = this.file;
    if (size > SMALL_FILE_BYTES) this.report({ stage: 'hashing' });
    const digests = await this.hash();
    const previous = replaced?.isFolderMarker === false ? replaced : null;
    const headers = {
      ...(previous && metadataAfterChange(previous, digests.signature)),
      ...fileMetadata(lastModified),
      ...conditionsFor(replaced),
      ...(this.isHidden && HIDING),
    };
    if (size <= SMALL_FILE_BYTES) return this.sendWhole(name, { ...headers, etag: digests.md5 });
    // A hashmap that the server has to compute also makes the object's blocks available to the upload.
    if (previous?.merkleHash === null) await this.storedHashmap(name);
    await this.sendBlocks(name, digests, { ...headers, ...md5Metadata(digests.md5, lastModified, previous) });
  }

  private async sendWhole(name: string, headers: Headers): Promise<void> {
    const { container, file } = this;
    await this.upload.watch?.checkUnlessRecent(container);
    if (file.size > UNCHECKED_BYTES) this.report({ stage: 'sending', fraction: 0 });
    const response = await this.send({
      method: 'PUT',
      resource: [container.account, container.name, name],
      headers,
      // A slice has no content type, so the server chooses the same one as for other clients.
      body: file.slice(),
      onProgress: (fraction) => this.report({ fraction }),
    });
    expectStatus(name, response, 201);
    this.report({ sentBytes: file.size });
  }

  private async sendBlocks(name: string, digests: Digests, headers: Headers): Promise<void> {
    let unsentBlocks = 0;
    const advance = (blocks: number) => {
      unsentBlocks -= blocks;
      this.report({ stage: 'sending', fraction: unsentBlocks < 1e-6 ? 1 : 1 - unsentBlocks / digests.hashes.length });
    };
    this.openName = name;
    await uploadByHashmap(digests, {
      subject: name,
      parallelBlocks: PARALLEL_BLOCKS,
      putHashmap: async () => {
        await this.upload.watch?.check(this.container);
        const missing = await this.container.putHashmap(name, digests, headers, false);
        unsentBlocks = missing?.length ?? 0;
        advance(0);
        return missing;
      },
      sendBlock: (index) => this.sendBlock(name, digests, index, advance),
      checkUnchanged: () => this.checkUnchanged(this.file),
    });
  }

  private async sendBlock(
    name: string,
    { hashes, lengths }: Digests,
    index: number,
    advance: (blocks: number) => void,
  ) {
    const body = this.file.slice(index * BLOCK_BYTES, index * BLOCK_BYTES + lengths[index]!);
    let sent = 0;
    const onProgress = (fraction: number) => {
      advance(fraction - sent);
      sent = fraction;
    };
    const response = await this.send({ ...this.container.blockRequest(), body, onProgress });
    if (String(jsonOf(name, expectStatus(name, response, 202))) !== hashes[index]) throw changedError();
    onProgress(1);
    this.sentBytes += body.size;
    this.report({ sentBytes: this.sentBytes });
  }

  private async checkUnchanged(part: Blob): Promise<void> {
    if ((await readRange(part, Math.max(0, part.size - 1), 1)) === null) throw changedError();
  }

  private containerWith(signal: AbortSignal, retries = MAX_RETRIES): Container {
    const { account, bucket } = this.upload.target;
    const send: Session['send'] = (request) => this.send({ retries, ...request }, signal);
    return new Container(Object.create(this.tools.session, { send: { value: send } }), account, bucket);
  }

  private async send(request: UploadRequest, signal = this.cancellation.signal): Promise<Response> {
    for (let retry = 0; ; retry++) {
      signal.throwIfAborted();
      const response = await this.tools.send(request, signal);
      const isFinal = response !== null && !TRANSIENT_STATUSES.includes(response.status);
      this.report({ isRetrying: !isFinal });
      // A repeated PUT gets 412 if the first one has succeeded.
      if (request.method === 'PUT' && response?.status !== 412) this.isCommitInDoubt = !isFinal;
      if (isFinal) return response;
      // A browser reports a changed file as a network error.
      if (request.body instanceof Blob) await this.checkUnchanged(request.body);
      if (retry === (request.retries ?? MAX_RETRIES)) throw unreachableError();
      await this.tools.pause(Math.min(MAX_PAUSE_MS, FIRST_PAUSE_MS * 2 ** retry), signal);
    }
  }
}

function isSameVersion(a: RemoteObject, b: RemoteObject | null): boolean {
  return a.etag === b?.etag && a.headers?.['x-timestamp'] === b.headers?.['x-timestamp'];
}

/** The ETag alone would also match after another user has restored the old content, or has changed its metadata. */
function conditionsFor(replaced: RemoteObject | null): Headers {
  if (replaced === null) return { 'if-none-match': '*' };
  return { 'if-match': `"${replaced.etag}"`, 'x-if-timestamp': String(replaced.headers?.['x-timestamp']) };
}

/** Turns `a/disk.raw.gz` into `a/disk (2).raw.gz`. */
function numberedName(name: string, number: number): string {
  return name.replace(/(?<=[^/])(\.[a-z]\w*(\.(gz|xz|zst|bz2))?|\.7z)?$/i, ` (${number})$&`);
}
