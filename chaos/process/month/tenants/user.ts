/** The user of a tenant. It keeps its first keys, also after the restore of the site. */
import type { ErrorCode } from '../../../../src/base/index.ts';
import type { Cluster } from '../../cluster.ts';
import { gatewayOrigins, isGatewayUp, requestObject } from '../../file-service.ts';
import { runToEnd } from '../../programs.ts';
import type { S3Keys } from '../../s3-requests.ts';
import { eventually, sleep } from '../../wait.ts';
import { type FaultRecord, isExplained } from '../commands.ts';
import type { Month } from '../context.ts';

const COMMAND_MS = 240_000;
const RETRY_MS = 3000;
const REQUEST_MS = 60_000;
/** A gateway reuses a measurement of the free space for this long. */
const SPACE_CACHE_MS = 1000;

export interface TenantContext extends Month {
  readonly faults: FaultRecord;
}

export interface User {
  readonly account: string;
  readonly key: string;
  readonly s3: S3Keys;
}

export async function createUser(cluster: Cluster, account: string): Promise<User> {
  const { key, s3 } = await cluster.json<User>('account', 'create', account);
  return { account, key, s3 };
}

const awaitGateway = (origin: string) => eventually(`objects are served at ${origin}`, () => isGatewayUp(origin));

/** Runs the CLI at the day's gateway, and after an error that a fault explains at the next one. */
export async function runAs({ account, key }: User, month: TenantContext, ...args: string[]): Promise<void> {
  const { cluster, faults } = month;
  const origins = gatewayOrigins(cluster);
  const signal = AbortSignal.any([month.signal, AbortSignal.timeout(COMMAND_MS)]);
  for (let turn = month.day; ; turn++) {
    const origin = origins[turn % origins.length]!;
    const sinceMs = performance.now() - SPACE_CACHE_MS;
    // A gateway starts after its node is ready.
    if (!isExplained(faults, sinceMs, 'unavailable')) await awaitGateway(origin);
    const authUrl = `${origin}/auth/v1.0`;
    const options = { environment: { ST_AUTH: authUrl, ST_USER: `${account}:admin`, ST_KEY: key }, signal };
    const { status, stderr } = await runToEnd(process.execPath, [cluster.launcher, ...args, '--json'], options);
    if (status === 0) return;
    const code = /"code": ?"([a-z-]+)"/.exec(stderr)?.[1] as ErrorCode | undefined;
    if (code === undefined || !isExplained(faults, sinceMs, code))
      throw new Error(`${account}: ${args.join(' ')} ended with ${status}: ${stderr}`);
    month.count('tenantRetries');
    await sleep(RETRY_MS);
  }
}

/** Returns a function that sends one GET for a path in the account `owner`. */
export async function authenticate({ account, key, s3 }: User, origin: string) {
  await awaitGateway(origin);
  const session = await fetch(`${origin}/auth/v1.0`, {
    headers: { 'x-auth-user': `${account}:admin`, 'x-auth-key': key },
  });
  const token = session.headers.get('x-auth-token');
  if (token === null) throw new Error(`${origin} has refused the key of ${account} with status ${session.status}`);
  return async (owner: string, path: string, isS3 = false) => {
    const service = { storageUrls: [`${origin}/v1/AUTH_${owner}`], token, s3 };
    const response = await requestObject(service, 0, path, { method: 'GET', timeoutMs: REQUEST_MS, isS3 });
    if (typeof response === 'string') throw new Error(`${origin} has not responded to GET ${path}: ${response}`);
    return response;
  };
}
