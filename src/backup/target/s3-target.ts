/** A backup target in an S3 bucket. It uses only GET, PUT, DELETE and listings, which every S3 server has. */
import { hash } from 'node:crypto';
import { setMaxListeners } from 'node:events';
import type { Readable } from 'node:stream';
import { S3 } from '@aws-sdk/client-s3';
import { ArchipelagoError, type Clock, pause } from '../../base/index.ts';
import { fullTarget } from './errors.ts';
import type { S3Location } from './location.ts';
import type { FileEntry, Transport, TransportOptions } from './transport.ts';

const DEFAULT_REGION = 'us-east-1';
const ATTEMPTS = 6;
const CONNECT_TIMEOUT_MS = 10_000;
const IDLE_TIMEOUT_MS = 60_000;
/** How long requests may continue after an abort, so that the operation can remove its markers. */
const ABORT_GRACE_MS = 2000;

export class S3Target implements Transport {
  readonly name: string;
  private readonly s3: S3;
  private readonly location: S3Location;
  private readonly endpoint: string;
  private readonly clock: Clock;
  private readonly ended = new AbortController();

  static async open(location: S3Location, options: TransportOptions): Promise<S3Target> {
    const { s3: settings = {} } = options;
    // The SDK has no option to disable its fallback to instance metadata. A profile's `credential_source` still works.
    process.env['AWS_EC2_METADATA_DISABLED'] = 'true';
    const { config } = new S3({});
    const endpoint = settings.endpoint ?? (await config.serviceConfiguredEndpoint?.());
    const region =
      settings.region ?? (await config.region().catch(() => process.env['AWS_DEFAULT_REGION'] || DEFAULT_REGION));
    if (endpoint !== undefined && !(/^https?:\/\/[^@]+$/.test(endpoint) && URL.canParse(endpoint)))
      throw new ArchipelagoError(
        'invalid-argument',
        'the S3 endpoint must be an HTTP or HTTPS URL without credentials',
      );
    const s3 = new S3({
      region,
      ...(settings.credentials && { credentials: { ...settings.credentials } }),
      ...(endpoint === undefined ? { followRegionRedirects: true } : { endpoint, forcePathStyle: true }),
      maxAttempts: ATTEMPTS,
      // Many servers refuse the newer checksums. Uploads carry Content-MD5, and the format verifies downloads.
      requestChecksumCalculation: 'WHEN_REQUIRED',
      responseChecksumValidation: 'WHEN_REQUIRED',
      requestHandler: { connectionTimeout: CONNECT_TIMEOUT_MS, socketTimeout: IDLE_TIMEOUT_MS },
    });
    return new S3Target(s3, location, endpoint === undefined ? 'AWS' : new URL(endpoint).href, options);
  }

  private constructor(s3: S3, location: S3Location, endpoint: string, { clock, signal }: TransportOptions) {
    this.name = `s3://${location.bucket}/${location.prefix}`.slice(0, -1);
    this.s3 = s3;
    this.location = location;
    this.endpoint = endpoint;
    this.clock = clock;
    const { ended } = this;
    const abort = () => void pause(clock, ABORT_GRACE_MS, ended.signal).then(() => ended.abort(signal?.reason));
    signal?.addEventListener('abort', abort, { signal: ended.signal });
    // Each request in flight adds a listener.
    setMaxListeners(0, ended.signal);
  }

  async canonicalName(): Promise<string> {
    return `${this.name} at ${this.endpoint}`;
  }

  async prepare(): Promise<void> {
    // A bucket has no directories.
  }

  async sync(): Promise<void> {
    // An acknowledged request is durable.
  }

  read(key: string, maxBytes: number): Promise<Buffer | null> {
    return this.guard('reading', key, async (options) => {
      for (let attempt = 1; ; attempt++) {
        const response = await this.s3.getObject(this.addressOf(key), options).catch(unlessMissing);
        try {
          return response && (await readStart(response.Body as Readable, maxBytes, this.clock));
        } catch (error) {
          // The SDK retries a request only until its headers have arrived.
          if (attempt === ATTEMPTS) throw error;
        }
      }
    });
  }

  async write(key: string, content: Uint8Array): Promise<void> {
    const request = { ...this.addressOf(key), Body: content, ContentMD5: hash('md5', content, 'base64') };
    await this.guard('writing', key, (options) => this.s3.putObject(request, options));
  }

  async remove(key: string): Promise<void> {
    await this.guard('removing', key, (options) =>
      this.s3.deleteObject(this.addressOf(key), options).catch(unlessMissing),
    );
  }

  async *list(directory: string): AsyncIterable<FileEntry> {
    const { bucket, prefix } = this.location;
    for (let token: string | undefined; ; ) {
      const request = { Bucket: bucket, Prefix: `${prefix}${directory}/`, ContinuationToken: token };
      const page = await this.guard('listing', directory, (options) => this.s3.listObjectsV2(request, options));
      // A prune that took a partial listing for the whole would delete the chunks of the omitted backups.
      const hasNext = Boolean(page.NextContinuationToken) && page.NextContinuationToken !== token;
      if (page.IsTruncated !== false && !hasNext)
        throw new ArchipelagoError('io-error', `the server sent an incomplete listing of ${this.name}/${directory}`);
      for (const { Key = '', Size = 0, LastModified } of page.Contents ?? []) {
        if (!Key.startsWith(request.Prefix))
          throw new ArchipelagoError('io-error', `the server listed a key outside of ${this.name}/${directory}`);
        const stat = async () => ({ sizeBytes: Size, modifiedAtMs: LastModified?.getTime() ?? Infinity });
        // Some tools create an empty object for each directory.
        if (!Key.endsWith('/')) yield { key: Key.slice(prefix.length), stat };
      }
      if (page.IsTruncated === false) return;
      token = page.NextContinuationToken;
    }
  }

  close(): void {
    this.ended.abort();
    this.s3.destroy();
  }

  private addressOf(key: string) {
    return { Bucket: this.location.bucket, Key: this.location.prefix + key };
  }

  private async guard<Result>(
    verb: string,
    key: string,
    call: (options: { abortSignal: AbortSignal }) => Promise<Result>,
  ): Promise<Result> {
    const { signal } = this.ended;
    try {
      return await call({ abortSignal: signal });
    } catch (error) {
      signal.throwIfAborted();
      throw this.explain(error as SdkError, `${verb} ${this.name}/${key}`);
    }
  }

  /** Leaves out the error's own message, in which a server or a credential helper may repeat a key or a token. */
  private explain({ name, code, $metadata }: SdkError, what: string): ArchipelagoError {
    const status = $metadata?.httpStatusCode;
    if (name === 'CredentialsProviderError')
      return new ArchipelagoError('forbidden', `there are no S3 credentials for ${this.name}`, {
        hint: 'set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE',
      });
    if (name === 'NoSuchBucket')
      return new ArchipelagoError('not-found', `there is no bucket '${this.location.bucket}' at ${this.endpoint}`, {
        hint: 'create the bucket first',
      });
    if (status === undefined)
      return new ArchipelagoError('unavailable', `${what}: the request to ${this.endpoint} failed (${code ?? name})`, {
        hint: /CERT|UNABLE_TO_VERIFY/.test(code ?? '')
          ? "check the server's certificate; for a private CA, set NODE_EXTRA_CA_CERTS"
          : 'check the S3 endpoint and the network',
      });
    if (status === 507 || /Quota|StorageFull/.test(name)) return fullTarget(this, undefined);
    const message = `${what}: ${this.endpoint} responded with HTTP ${status} (${name})`;
    if (status >= 500) return new ArchipelagoError('unavailable', message);
    const hint = 'check the S3 credentials, their permissions, the region and the endpoint';
    return new ArchipelagoError(status === 401 || status === 403 ? 'forbidden' : 'io-error', message, { hint });
  }
}

type SdkError = NodeJS.ErrnoException & { readonly $metadata?: { readonly httpStatusCode?: number } };

function unlessMissing(error: Error): null {
  if (error.name === 'NoSuchKey') return null;
  throw error;
}

async function readStart(body: Readable, maxBytes: number, clock: Clock): Promise<Buffer> {
  const parts: Buffer[] = [];
  let bytes = 0;
  // The SDK's timeout may end with the headers.
  const expire = () => body.destroy(Object.assign(new Error('stalled'), { code: 'ETIMEDOUT' }));
  let idle = clock.setTimer(IDLE_TIMEOUT_MS, expire);
  try {
    for await (const part of body as AsyncIterable<Buffer>) {
      idle.cancel();
      idle = clock.setTimer(IDLE_TIMEOUT_MS, expire);
      parts.push(part);
      bytes += part.length;
      if (bytes > maxBytes) break;
    }
  } finally {
    idle.cancel();
  }
  return Buffer.concat(parts, Math.min(bytes, maxBytes));
}
