/** A backup target in an S3 bucket. It needs only GET, HEAD, PUT, DELETE and listings, which every S3 server has. */
import { hash } from 'node:crypto';
import type { IncomingMessage } from 'node:http';
import { finished } from 'node:stream';
import type { S3 } from '@aws-sdk/client-s3';
import type { NoncurrentVersions } from '../../../api/text/noncurrent-versions.ts';
import { ArchipelagoError, countGarbage } from '../../../base/index.ts';
import { FullBucketError } from '../errors.ts';
import { CHUNKS } from '../format.ts';
import type { Retrier } from '../retries.ts';
import type { FileEntry, FileStatus, Transport, Upload } from '../transport.ts';
import type { Bucket, SdkError, Verb } from './bucket.ts';
import { expiresNoncurrentVersions } from './lifecycle.ts';

/** A larger limit only bounds the memory for a whole file. */
const MAX_RANGE_BYTES = 1024 ** 2;

export class S3Target implements Transport {
  readonly name: string;
  readonly listsByPrefix = true;
  protected readonly bucket: Bucket;
  protected readonly retrier: Retrier;
  private hasLeftVersions = false;

  constructor(bucket: Bucket, retrier: Retrier) {
    this.name = bucket.name;
    this.bucket = bucket;
    this.retrier = retrier;
  }

  async canonicalName(): Promise<string> {
    return `${this.name} at ${this.bucket.endpoint}`;
  }

  hostId(): string | undefined {
    return this.bucket.connections.hostId;
  }

  async prepare(): Promise<void> {
    // A bucket has no directories.
  }

  async sync(): Promise<void> {
    // An acknowledged request is durable.
  }

  read(key: string, maxBytes: number): Promise<Buffer | null> {
    return this.retrier.read(key, maxBytes, (...request) => this.download(...request));
  }

  stat(key: string): Promise<FileStatus | null> {
    return this.request('examining', key, async (s3) => {
      try {
        const head = await s3.headObject(this.bucket.addressOf(key));
        return statusOf({ ...head, Size: head.ContentLength });
      } catch (error) {
        const { httpStatusCode, requestId } = (error as SdkError).$metadata ?? {};
        // The response has no error code, and may come from a reverse proxy that has lost its server.
        if (httpStatusCode === 404 && (requestId !== undefined || (await this.download(key, 1)) === null)) return null;
        throw error;
      }
    });
  }

  async write(key: string, content: Uint8Array, substitute?: () => Upload): Promise<void> {
    let attempts = 0;
    const quota = this.bucket.seaweedFsQuota;
    await this.change('writing', key, async (s3) => {
      const [name, Body] = attempts++ > 0 && substitute ? substitute() : [key, content];
      try {
        await s3.putObject({ ...this.bucket.addressOf(name), Body, ContentMD5: hash('md5', Body, 'base64') });
      } catch (error) {
        throw (await quota.isReached(error as SdkError)) ? new FullBucketError(this) : error;
      }
    });
    quota.recordUpload(content.length);
  }

  async remove(key: string): Promise<void> {
    const address = this.bucket.addressOf(key);
    const response = await this.change('removing', key, (s3) => s3.deleteObject(address).catch(unlessMissing));
    if (response?.DeleteMarker) this.hasLeftVersions = true;
  }

  retainsRemovedFiles(): boolean {
    return this.hasLeftVersions;
  }

  /** Makes single attempts, because a server without these requests may respond with any error. */
  async noncurrentVersions(): Promise<NoncurrentVersions | null> {
    const { Bucket, Key: prefix } = this.bucket.addressOf(`${CHUNKS}/`);
    const examine = <Result>(call: (s3: S3) => Promise<Result>) =>
      // The configuration is then unknown, which must not fail a backup.
      this.bucket.attempt('examining', '', call).catch(() => undefined);
    // If the key may not read the configuration, a delete marker still proves the versioning.
    if (!this.hasLeftVersions && !(await examine((s3) => s3.getBucketVersioning({ Bucket })))?.Status) return null;
    const rules = await examine((s3) =>
      s3.getBucketLifecycleConfiguration({ Bucket }).then(
        ({ Rules = [] }) => Rules,
        (error: Error) => (error.name === 'NoSuchLifecycleConfiguration' ? [] : undefined),
      ),
    );
    if (rules === undefined) return 'unknown';
    return expiresNoncurrentVersions(rules, prefix) ? null : 'kept';
  }

  async *list(directory: string, namePrefix = ''): AsyncIterable<FileEntry> {
    const { Bucket, Key: Prefix } = this.bucket.addressOf(`${directory}/${namePrefix}`);
    for (let token: string | undefined; ; ) {
      const query = { Bucket, Prefix, ContinuationToken: token };
      const page = await this.request('listing', directory, (s3) => s3.listObjectsV2(query));
      const { Contents = [], NextContinuationToken: next } = page;
      this.checkPage(Prefix, Contents, page.IsTruncated === false || (Boolean(next) && next !== token));
      for (const object of Contents) {
        const key = object.Key!.slice(this.bucket.location.prefix.length);
        // Some tools create an empty object for each directory.
        if (!key.endsWith('/')) yield { key, stat: async () => statusOf(object) };
      }
      if (page.IsTruncated === false) return;
      token = next;
    }
  }

  protected request<Result>(verb: Verb, key: string, call: (s3: S3) => Promise<Result>): Promise<Result> {
    return this.retrier.run(() => this.bucket.attempt(verb, key, call));
  }

  private change<Result>(verb: Verb, key: string, call: (s3: S3) => Promise<Result>): Promise<Result> {
    const attempt = () => this.bucket.attempt(verb, key, call);
    return this.retrier.change(key, attempt, (...request) => this.download(...request));
  }

  /** Makes one attempt. */
  protected download(key: string, maxBytes: number, VersionId?: string): Promise<Buffer | null> {
    // Breaking off a download would close its connection.
    const Range = maxBytes <= MAX_RANGE_BYTES ? `bytes=0-${Math.max(0, maxBytes - 1)}` : undefined;
    return this.bucket.attempt('reading', key, async (s3) => {
      try {
        const direct = (Range ?? VersionId) === undefined ? await this.bucket.directReads.get(key) : null;
        const body = direct ?? (await s3.getObject({ ...this.bucket.addressOf(key), Range, VersionId })).Body;
        return await readStart(body as IncomingMessage, maxBytes);
      } catch (error) {
        // An empty object has no first byte.
        return (error as SdkError).$metadata?.httpStatusCode === 416 ? Buffer.alloc(0) : unlessMissing(error as Error);
      }
    });
  }

  /** A prune that took a partial listing for the whole would delete the chunks of the omitted backups. */
  protected checkPage(prefix: string, entries: readonly { Key?: string | undefined }[], endsOrAdvances: boolean): void {
    const what = `s3://${this.bucket.location.bucket}/${prefix}`;
    if (!endsOrAdvances) throw new ArchipelagoError('io-error', `the server sent an incomplete listing of ${what}`);
    if (!entries.every(({ Key }) => Key?.startsWith(prefix)))
      throw new ArchipelagoError('io-error', `the server listed a key outside of ${what}`);
  }
}

interface ObjectFields {
  readonly Size?: number | undefined;
  readonly LastModified?: Date | undefined;
  readonly StorageClass?: string | undefined;
  /** The archive tier of Intelligent-Tiering, which listings omit. */
  readonly ArchiveStatus?: string | undefined;
}

export function statusOf({ Size = 0, LastModified, StorageClass, ArchiveStatus }: ObjectFields): FileStatus {
  const isArchived = StorageClass === 'GLACIER' || StorageClass === 'DEEP_ARCHIVE' || ArchiveStatus !== undefined;
  return { sizeBytes: Size, modifiedAtMs: LastModified?.getTime() ?? Infinity, ...(isArchived && { isArchived }) };
}

function unlessMissing(error: Error): null {
  if (error.name === 'NoSuchKey' || error.name === 'NoSuchVersion') return null;
  throw error;
}

/** Copies each part as it arrives, so that none survives until a full garbage collection. */
function readStart(body: IncomingMessage, maxBytes: number): Promise<Buffer> {
  let content = Buffer.allocUnsafe(Math.min(Number(body.headers['content-length'] ?? 0), maxBytes));
  let bytes = 0;
  return new Promise((resolve, reject) => {
    finished(body, (error) => (error ? reject(error) : resolve(content.subarray(0, bytes))));
    body.on('data', (part: Buffer) => {
      if (bytes > maxBytes) return;
      const end = bytes + part.length;
      if (Math.min(end, maxBytes) > content.length) content = Buffer.concat([content], Math.min(2 * end, maxBytes));
      part.copy(content, bytes);
      bytes = end;
      countGarbage(part.length);
      if (bytes <= maxBytes) return;
      resolve(content);
      body.destroy();
    });
  });
}
