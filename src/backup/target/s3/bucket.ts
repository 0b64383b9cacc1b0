/** The client of one bucket. It makes single attempts, and classifies their errors. */
import { S3 } from '@aws-sdk/client-s3';
import { ArchipelagoError, type Timer } from '../../../base/index.ts';
import { loadCaBundle } from '../../../sockets/outgoing.ts';
import { ArchivedError, FullBucketError } from '../errors.ts';
import { INCOMPLETE, randomId } from '../format.ts';
import type { S3Location } from '../location.ts';
import { TransientError } from '../retries.ts';
import type { TransportOptions } from '../transport.ts';
import { ConnectionPool } from './connections.ts';
import { DirectReads } from './direct-reads.ts';
import { limitOf } from './limits.ts';
import { CredentialRenewal } from './renewal.ts';
import { SeaweedFsQuota } from './seaweedfs.ts';
import { resolveSettings, type S3Settings } from './settings.ts';

/** How long requests may continue after an abort, so that the operation can remove its markers. */
const ABORT_GRACE_MS = 2000;
/** The errors with a status of 4xx that a bad link or a busy server causes. */
const TRANSIENT_NAMES = /^(RequestTimeout|IncompleteBody|BadDigest|OperationAborted)/;
/** The errors of expired and withdrawn credentials. */
const EXPIRED_NAMES = /Token|InvalidAccessKeyId|SignatureDoesNotMatch/;
/** The SDK's names for a response without an error code, such as that to HEAD. */
const UNNAMED = /^(Unknown(Error)?|Error|NotFound|\d+)$/;
const TLS_CODES = /CERT|UNABLE_TO_|INVALID_CA|ERR_SSL|ERR_TLS|^EPROTO$/;

export type Verb = 'examining' | 'listing' | 'listing the versions of' | 'reading' | 'removing' | 'writing';

export type SdkError = NodeJS.ErrnoException & {
  readonly $metadata?: { httpStatusCode?: number; requestId?: string; clockSkewCorrected?: boolean };
  readonly $response?: { headers: Record<string, string | undefined> };
  /** The status with which a proxy has refused a tunnel. */
  readonly statusCode?: number;
};

export class Bucket {
  readonly name: string;
  readonly location: S3Location;
  /** A URL, or 'AWS'. */
  readonly endpoint: string;
  readonly connections: ConnectionPool;
  readonly directReads: DirectReads;
  readonly seaweedFsQuota: SeaweedFsQuota;
  private readonly s3: S3;
  private readonly options: TransportOptions;
  /** Null unless the credentials come from a file. */
  private readonly renewal: CredentialRenewal | null;
  private grace: Timer | null = null;

  static async open(location: S3Location, options: TransportOptions): Promise<Bucket> {
    const settings = { ...(await resolveSettings(process.env)), ...options.s3 };
    const { caBundle, endpoint } = settings;
    const trust =
      caBundle === undefined || endpoint?.startsWith('http:')
        ? undefined
        : await loadCaBundle(caBundle, 'AWS_CA_BUNDLE or the setting ca_bundle');
    options.signal?.throwIfAborted();
    return new Bucket(location, settings, new ConnectionPool(process.env, trust, options.stallMs), options);
  }

  private constructor(
    location: S3Location,
    settings: S3Settings,
    connections: ConnectionPool,
    options: TransportOptions,
  ) {
    this.name = `s3://${location.bucket}/${location.prefix}`.slice(0, -1);
    this.location = location;
    this.endpoint = settings.endpoint === undefined ? 'AWS' : new URL(settings.endpoint).href;
    const fromFile = options.s3?.credentials === undefined && settings.credentials;
    this.renewal = fromFile ? new CredentialRenewal(fromFile, settings.endpoint, options.clock) : null;
    this.s3 = createClient(settings, connections, this.renewal);
    this.connections = connections;
    this.directReads = new DirectReads(this.s3, connections, options.clock);
    this.seaweedFsQuota = new SeaweedFsQuota(options, () =>
      this.s3.deleteObject(this.addressOf(`${INCOMPLETE}/${randomId()}`)),
    );
    this.options = options;
    options.signal?.addEventListener('abort', this.closeSoon);
  }

  addressOf(key: string) {
    return { Bucket: this.location.bucket, Key: this.location.prefix + key };
  }

  async attempt<Result>(verb: Verb, key: string, call: (s3: S3) => Promise<Result>): Promise<Result> {
    const generation = this.renewal?.generation ?? 0;
    try {
      const result = await call(this.s3);
      this.renewal?.succeeded();
      return result;
    } catch (error) {
      this.options.signal?.throwIfAborted();
      if (error instanceof ArchipelagoError) throw error;
      const what = `${verb} ${this.name}/${key}`;
      if ((error as SdkError).name === 'InvalidObjectState') throw new ArchivedError(what);
      const failure = this.explain(error as SdkError, what, verb === 'writing');
      const isRepeated = failure.code === 'forbidden' && (await this.expectsRenewal(error as SdkError, generation));
      throw isRepeated ? new TransientError('busy', failure.message, { hint: 'renew the S3 credentials' }) : failure;
    }
  }

  /** Returns true if the file has newer credentials than a refused request had, or may get them soon. */
  private async expectsRenewal({ name, $metadata }: SdkError, generation: number): Promise<boolean> {
    const { renewal, s3 } = this;
    if (renewal === null) return false;
    if (await renewal.renew(generation, () => s3.config.credentials({ forceRefresh: true }))) return true;
    const mayHaveExpired = UNNAMED.test(name) && [400, 403].includes($metadata?.httpStatusCode ?? 0);
    return (EXPIRED_NAMES.test(name) || mayHaveExpired) && renewal.mayWait();
  }

  close(): void {
    this.options.signal?.removeEventListener('abort', this.closeSoon);
    this.grace?.cancel();
    this.connections.destroy();
  }

  private readonly closeSoon = () => {
    this.grace = this.options.clock.setTimer(ABORT_GRACE_MS, () => this.close());
  };

  /** Leaves out the error's own message, in which a server or a credential helper may repeat a key or a token. */
  private explain(error: SdkError, what: string, isUpload: boolean): ArchipelagoError {
    const { name, code, $metadata } = error;
    const { proxy } = this.connections;
    const server = proxy === null ? this.endpoint : `${this.endpoint} through the proxy ${proxy}`;
    const status = $metadata?.httpStatusCode ?? error.statusCode;
    if (name === 'CredentialsProviderError')
      return new ArchipelagoError('forbidden', `there are no S3 credentials for ${this.name}`, {
        hint: 'set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE',
      });
    if (code === 'ERR_INVALID_CHAR')
      return new ArchipelagoError('forbidden', 'the S3 access key or session token contains an invalid character');
    if (name === 'NoSuchBucket')
      return new ArchipelagoError('not-found', `there is no bucket '${this.location.bucket}' at ${this.endpoint}`, {
        hint: 'create the bucket first',
      });
    const hint = 'check the S3 endpoint and the network';
    // A response may break off after its status.
    if (status === undefined || status < 300 || /^E[A-Z]+$/.test(code ?? '')) {
      const message = `${what}: the request to ${server} failed (${code ?? name})`;
      if (!TLS_CODES.test(code ?? '')) return new TransientError('unreachable', message, { hint });
      return new TransientError('untrusted', message, {
        hint: "check the server's certificate; for a private CA, set NODE_EXTRA_CA_CERTS, AWS_CA_BUNDLE or ca_bundle",
      });
    }
    const limit = limitOf({ status, name, message: error.message }, isUpload);
    if (limit === 'space') return new FullBucketError(this);
    const reason = UNNAMED.test(name) ? '' : ` (${name})`;
    const message = `${what}: ${server} responded with HTTP ${status}${reason}`;
    if (limit === 'usage')
      return new ArchipelagoError(
        'unavailable',
        `${message}, because the account has reached a download or request cap`,
        {
          hint: 'raise the cap at the storage service, or wait until it is reset',
        },
      );
    // A proxy responds in the place of a server that it cannot reach. A reverse proxy may drop its route.
    const isFromProxy = status === 404 ? $metadata?.requestId === undefined : status >= 500 && proxy !== null;
    if (isFromProxy && reason === '') return new TransientError('unreachable', message, { hint });
    // MinIO reports an object that fails its checksum as SlowDownRead.
    if (status === 500 || name === 'SlowDownRead') return new TransientError('fault', message);
    if (
      status > 501 ||
      status === 408 ||
      limit === 'rate' ||
      TRANSIENT_NAMES.test(name) ||
      $metadata?.clockSkewCorrected
    )
      return new TransientError('busy', message);
    // `io-error` would count as damage.
    return new ArchipelagoError('forbidden', message, {
      hint:
        status === 407
          ? 'put the user and the password into the URL of the proxy'
          : 'check the S3 credentials, their permissions, the region and the endpoint',
    });
  }
}

function createClient(
  { endpoint, region, credentials, addressingStyle }: S3Settings,
  connections: ConnectionPool,
  renewal: CredentialRenewal | null,
): S3 {
  // The SDK has no option to disable its fallback to instance metadata. A profile's `credential_source` still works.
  process.env['AWS_EC2_METADATA_DISABLED'] = 'true';
  const s3 = new S3({
    region,
    ...(credentials && { credentials: renewal?.provide ?? { ...credentials } }),
    // The SDK would take the variants of AWS endpoints from ~/.aws/config, and then refuse any other server.
    ...(endpoint === undefined
      ? { followRegionRedirects: true }
      : { endpoint, useDualstackEndpoint: false, useFipsEndpoint: false }),
    forcePathStyle: addressingStyle === 'auto' ? endpoint !== undefined : addressingStyle === 'path',
    maxAttempts: 1,
    // Many servers refuse the newer checksums. Uploads carry Content-MD5, and the format verifies downloads.
    requestChecksumCalculation: 'WHEN_REQUIRED',
    responseChecksumValidation: 'WHEN_REQUIRED',
    expectContinueHeader: false,
    cacheMiddleware: true,
    requestHandler: connections,
  });
  // The signature covers Content-MD5, so a second hash of each upload would only cost CPU time on both sides.
  s3.middlewareStack.add(
    (next) => (call) => {
      const { method, headers } = call.request as { method: string; headers: Record<string, string> };
      if (method === 'PUT') headers['x-amz-content-sha256'] = 'UNSIGNED-PAYLOAD';
      return next(call);
    },
    { step: 'build' },
  );
  return s3;
}
