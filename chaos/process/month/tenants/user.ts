/** The user of a tenant. It keeps its first keys, also after the restore of the site. */
import { ArchipelagoError, type ErrorCode } from '../../../../src/base/index.ts';
import { systemClock } from '../../../../src/daemon/clock.ts';
import type { Session } from '../../../../src/object-client/protocol.ts';
import { withSession } from '../../../../src/object-client/session.ts';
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
export const SPACE_CACHE_MS = 1000;

type Work<Result> = (session: Session) => Promise<Result>;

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

const environmentOf = ({ account, key }: User, origin: string) => ({
  ST_AUTH: `${origin}/auth/v1.0`,
  ST_USER: `${account}:admin`,
  ST_KEY: key,
});

/** Runs the CLI. */
export function runAs(user: User, month: TenantContext, ...args: string[]): Promise<void> {
  return atGateways(month, async (origin, signal) => {
    const options = { environment: environmentOf(user, origin), signal };
    const { status, stderr } = await runToEnd(process.execPath, [month.cluster.launcher, ...args, '--json'], options);
    if (status === 0) return;
    const code = /"code": ?"([a-z-]+)"/.exec(stderr)?.[1] as ErrorCode | undefined;
    const message = `${user.account}: ${args.join(' ')} ended with ${status}: ${stderr}`;
    throw code === undefined ? new Error(message) : new ArchipelagoError(code, message);
  });
}

/** Runs the CLI's client library, which saves a process for each step. `work` must be idempotent. */
export function actAs<Result>(user: User, month: TenantContext, work: Work<Result>): Promise<Result> {
  return atGateways(month, (origin, signal) => connectTo(origin, user, signal, work));
}

export function connectTo<Result>(origin: string, user: User, signal: AbortSignal, work: Work<Result>) {
  return withSession({ environment: environmentOf(user, origin), clock: systemClock, signal }, work);
}

/** Uses the day's gateway, and after an error that a fault explains the next one. */
async function atGateways<Result>(month: TenantContext, use: (origin: string, signal: AbortSignal) => Promise<Result>) {
  const { cluster, faults } = month;
  const origins = gatewayOrigins(cluster);
  const signal = AbortSignal.any([month.signal, AbortSignal.timeout(COMMAND_MS)]);
  for (let turn = month.day; ; turn++) {
    const origin = origins[turn % origins.length]!;
    const sinceMs = performance.now() - SPACE_CACHE_MS;
    // A gateway starts after its node is ready.
    if (!isExplained(faults, sinceMs, 'unavailable')) await awaitGateway(origin);
    try {
      return await use(origin, signal);
    } catch (error) {
      if (!(error instanceof ArchipelagoError && isExplained(faults, sinceMs, error.code))) throw error;
    }
    month.count('tenantRetries');
    await sleep(RETRY_MS);
  }
}

async function sendKey({ account, key }: User, origin: string): Promise<Response> {
  await awaitGateway(origin);
  return fetch(`${origin}/auth/v1.0`, { headers: { 'x-auth-user': `${account}:admin`, 'x-auth-key': key } });
}

export async function requestToken(user: User, origin: string): Promise<string> {
  const { headers, status } = await sendKey(user, origin);
  const token = headers.get('x-auth-token');
  if (token === null) throw new Error(`${origin} has refused the key of ${user.account} with status ${status}`);
  return token;
}

/** Returns true if both Swift and S3 refuse the user's key. */
export async function isRefused(user: User, origin: string, bucket: string): Promise<boolean> {
  const service = { storageUrls: [origin], token: '', s3: user.s3 };
  const swift = await sendKey(user, origin);
  const s3 = await requestObject(service, 0, bucket, { method: 'GET', timeoutMs: REQUEST_MS, isS3: true });
  return swift.status === 401 && typeof s3 !== 'string' && s3.status === 403;
}

export const authenticate = async (user: User, origin: string) =>
  readerOf(user, await requestToken(user, origin), origin);

/** Returns a function that sends one GET for a path in the account `owner`. */
export function readerOf({ s3 }: User, token: string, origin: string) {
  return async (owner: string, path: string, isS3 = false) => {
    const service = { storageUrls: [`${origin}/v1/AUTH_${owner}`], token, s3 };
    const response = await requestObject(service, 0, path, { method: 'GET', timeoutMs: REQUEST_MS, isS3 });
    if (typeof response === 'string') throw new Error(`${origin} has not responded to GET ${path}: ${response}`);
    return response;
  };
}
