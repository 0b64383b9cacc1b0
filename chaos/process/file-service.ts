/** Object storage at all nodes of a cluster, with a user created for the test. */
import { readFileSync } from 'node:fs';
import { isSystemError } from '../../src/base/index.ts';
import { loadConfig } from '../../src/daemon/config.ts';
import { nodePaths } from '../../src/daemon/layout.ts';
import type { Cluster } from './cluster.ts';
import { type S3Keys, signedHeaders } from './s3-requests.ts';
import { eventually } from './wait.ts';

export const ACCOUNT = 'demo';
const NAME = 'admin';
export const USER = `${ACCOUNT}:${NAME}`;

const S3_ERROR = /^\s*(?:<\?xml[^>]*>\s*)?<Error[^>]*><Code>(\w+)/;

export interface FileService {
  readonly key: string;
  /** Indexed by node. */
  readonly authUrls: readonly string[];
  readonly storageUrls: readonly string[];
  readonly token: string;
  readonly s3?: S3Keys | undefined;
}

/** `addressOf` returns the address of a node that listens on a wildcard address. */
export async function serveObjects(
  cluster: Cluster,
  container: string,
  addressOf = (_node: string): string | undefined => undefined,
): Promise<FileService> {
  const { key, s3 } = await cluster.json<Pick<FileService, 'key' | 's3'>>('account', 'create', ACCOUNT, '--user', NAME);
  const origins = gatewayOrigins(cluster, addressOf);
  for (const origin of origins) await eventually(`objects are served at ${origin}`, () => isGatewayUp(origin));
  const authUrls = origins.map((origin) => `${origin}/auth/v1.0`);
  const { headers } = await fetchRetryingResets(authUrls[0]!, { headers: { 'x-auth-user': USER, 'x-auth-key': key } });
  const token = headers.get('x-auth-token') ?? '';
  const storageUrls = origins.map((origin) => `${origin}/v1/AUTH_${ACCOUNT}`);
  const { status } = await fetchRetryingResets(`${storageUrls[0]}/${container}`, {
    method: 'PUT',
    headers: { 'x-auth-token': token },
  });
  if (status !== 201) throw new Error(`the container could not be created: ${status}`);
  return { key, authUrls, storageUrls, token, s3 };
}

/** Repeats a request after a reset: a pooled connection may lead to an earlier cluster's host with the same address. */
function fetchRetryingResets(url: string, request: RequestInit): Promise<Response> {
  return eventually(`${url} responds`, () =>
    fetch(url, request).catch((error: Error) =>
      isSystemError(error.cause, 'ECONNRESET') ? null : Promise.reject(error),
    ),
  );
}

export function gatewayOrigins(cluster: Cluster, addressOf?: (node: string) => string | undefined): string[] {
  return cluster.names.map((node) => {
    const { host, port } = loadConfig(nodePaths(cluster.directory, node).config).objects!;
    return `http://${addressOf?.(node) ?? host}:${port}`;
  });
}

export function isGatewayUp(origin: string): Promise<boolean> {
  return fetch(`${origin}/healthcheck`).then(
    ({ ok }) => ok,
    () => false,
  );
}

export interface ObjectResponse {
  readonly status: number;
  readonly headers: Headers;
  readonly body: Buffer;
}

export interface FileRequest {
  readonly method: string;
  readonly body?: Buffer;
  readonly headers?: Readonly<Record<string, string>>;
  readonly timeoutMs: number;
  /** The default protocol is Swift. A path begins with the container in both. */
  readonly isS3?: boolean;
}

export type Sent = Pick<FileRequest, 'body' | 'headers' | 'isS3'>;

/** `refused`: the request was not accepted. `unknown`: it may have been applied, or may be applied later. */
export async function requestObject(
  { storageUrls, token, s3 }: Pick<FileService, 'storageUrls' | 'token' | 's3'>,
  node: number,
  path: string,
  request: FileRequest,
): Promise<ObjectResponse | 'refused' | 'unknown'> {
  const { method, body: sent, headers = {}, timeoutMs, isS3 } = request;
  const url = isS3 ? new URL(`/${path}`, storageUrls[node]) : new URL(`${storageUrls[node]}/${path}`);
  try {
    const response = await fetch(url, {
      method,
      headers: isS3 ? signedHeaders(s3!, url, request) : { 'x-auth-token': token, ...headers },
      body: sent ?? null,
      signal: AbortSignal.timeout(timeoutMs),
    });
    const body = Buffer.from(await response.arrayBuffer());
    const s3Error = isS3 && (method !== 'GET' || !response.ok) && S3_ERROR.exec(body.toString())?.[1];
    // A gateway that was paused mistakes its clients for slow ones.
    if (response.status === 408 || s3Error === 'RequestTimeout') return 'unknown';
    // A slow copy or completion sends its status before its outcome.
    return s3Error && response.ok ? 'unknown' : { status: response.status, headers: response.headers, body };
  } catch (error) {
    const { cause, name } = error as { cause?: { code?: string }; name: string };
    // Any other error is a bug in this client.
    if (cause === undefined && name !== 'TimeoutError') throw error;
    return cause?.code === 'ECONNREFUSED' ? 'refused' : 'unknown';
  }
}

/** Returns the node that most recently logged that it owns the object index, or null if none has. */
export function indexOwner(cluster: Cluster): string | null {
  let last = { epoch: 0, node: null as string | null };
  for (const node of cluster.names) {
    for (const line of readFileSync(nodePaths(cluster.directory, node).log, 'utf8').split('\n')) {
      if (!line.includes('answering for files')) continue;
      const { epoch } = JSON.parse(line) as { epoch: number };
      if (epoch > last.epoch) last = { epoch, node };
    }
  }
  return last.node;
}
