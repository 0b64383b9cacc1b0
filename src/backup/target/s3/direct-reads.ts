/**
 * Requests whole objects without the SDK, whose middleware takes more CPU time than the decryption of a chunk. The
 * address and the signature's scope come from a request that the SDK has made. The SDK repeats any request that the
 * server refuses, so errors, redirections and clock skew have one implementation.
 */
import { createHmac, hash } from 'node:crypto';
import type { IncomingMessage } from 'node:http';
import type { S3 } from '@aws-sdk/client-s3';
import type { AwsCredentialIdentity, HttpRequest } from '@smithy/types';
import type { Clock } from '../../../base/index.ts';
import type { ConnectionPool } from './connections.ts';

const ALGORITHM = 'AWS4-HMAC-SHA256';
const EMPTY_SHA256 = hash('sha256', '');
const SIGNED_REGION = /^AWS4-HMAC-SHA256 Credential=[^,]*\/\d{8}\/([^/]*)\/s3\/aws4_request,/;
/** The key of a chunk, which needs no escaping. */
const CHUNK_KEY = /chunks\/[0-9a-f]{2}\/[0-9a-f]+\.[0-9a-f]+$/;

const hmac = (key: string | Buffer, text: string) => createHmac('sha256', key).update(text).digest();

export class DirectReads {
  private readonly s3: S3;
  private readonly connections: ConnectionPool;
  private readonly clock: Clock;
  private model: { readonly request: HttpRequest; readonly region: string } | null = null;
  /** The credentials with which a direct request was refused. They may merely have expired. */
  private refused: AwsCredentialIdentity | null = null;

  constructor(s3: S3, connections: ConnectionPool, clock: Clock) {
    this.s3 = s3;
    this.connections = connections;
    this.clock = clock;
    s3.middlewareStack.add(
      (next) => async (call) => {
        const result = await next(call);
        const request = call.request as HttpRequest;
        const region = SIGNED_REGION.exec(request.headers['authorization'] ?? '')?.[1];
        const isChunkRead = request.method === 'GET' && CHUNK_KEY.test(request.path);
        if (region !== undefined && isChunkRead) this.model = { request, region };
        return result;
      },
      // Outside the deserializer, which throws for an error response.
      { step: 'deserialize', priority: 'high' },
    );
  }

  /** Returns null if the SDK must make the request. */
  async get(key: string): Promise<IncomingMessage | null> {
    if (this.model === null || key.search(CHUNK_KEY) !== 0) return null;
    const { request, region } = this.model;
    const credentials = await this.s3.config.credentials();
    const { refused } = this;
    if (refused?.accessKeyId === credentials.accessKeyId && refused.sessionToken === credentials.sessionToken)
      return null;
    const path = request.path.replace(CHUNK_KEY, key);
    const headers = this.sign(request.headers['host']!, path, region, credentials);
    const { response } = await this.connections.handle({ ...request, path, query: {}, headers });
    const message = response.body as IncomingMessage;
    if (response.statusCode === 200) return message;
    message.resume();
    this.model = null;
    // A policy may require a header that only the SDK sends.
    if (response.statusCode === 400 || response.statusCode === 403) this.refused = credentials;
    return null;
  }

  private sign(host: string, path: string, region: string, credentials: AwsCredentialIdentity): Record<string, string> {
    const { config } = this.s3;
    const { accessKeyId, secretAccessKey, sessionToken } = credentials;
    const time = new Date(this.clock.wallMs() + config.systemClockOffset).toISOString().replace(/[-:]|\.\d+/g, '');
    const scope = [time.slice(0, 8), region, 's3', 'aws4_request'];
    // In the order of their names.
    const headers = {
      host,
      'x-amz-content-sha256': EMPTY_SHA256,
      'x-amz-date': time,
      ...(sessionToken && { 'x-amz-security-token': sessionToken }),
    };
    const names = Object.keys(headers).join(';');
    const lines = Object.entries(headers).map(([name, value]) => `${name}:${value}`);
    const digest = hash('sha256', ['GET', path, '', ...lines, '', names, EMPTY_SHA256].join('\n'));
    const key = scope.reduce<string | Buffer>(hmac, `AWS4${secretAccessKey}`);
    const signature = hmac(key, [ALGORITHM, time, scope.join('/'), digest].join('\n')).toString('hex');
    const credential = [accessKeyId, ...scope].join('/');
    const authorization = `${ALGORITHM} Credential=${credential}, SignedHeaders=${names}, Signature=${signature}`;
    return { ...headers, authorization };
  }
}
