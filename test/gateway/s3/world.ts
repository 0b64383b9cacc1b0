/** Both protocols behind the real HTTP server, over an index and a store in memory. The client is the AWS SDK. */
import { S3Client, type S3ClientConfig } from '@aws-sdk/client-s3';
import { onTestFinished } from 'vitest';
import type { Clock } from '../../../src/base/index.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import { eitherProtocol } from '../../../src/gateway/object-http/exchange.ts';
import type { RequestMonitor } from '../../../src/gateway/object-http/monitor.ts';
import { startObjectServer } from '../../../src/gateway/object-http/server.ts';
import { S3 } from '../../../src/gateway/s3/s3.ts';
import { memoryLog } from '../../support/memory-log.ts';
import { type Request, send } from '../swift/client.ts';
import { Users } from '../swift/users.ts';
import { newWorld, type WorldParts } from '../swift/world.ts';

export const DOMAIN = 's3.test';

/**
 * `anna` owns the account `demo`, which has the empty container `bucket`. `carl` is a member of it, and `bob` owns the
 * account `other`. The server stops with the test.
 */
export async function s3World(clock: Clock = systemClock, parts: Partial<WorldParts> = {}, monitor?: RequestMonitor) {
  const users = new Users(clock);
  const tokens = {
    anna: await users.add('demo:anna', 'owner'),
    carl: await users.add('demo:carl', 'member'),
    bob: await users.add('other:bob', 'owner'),
  };
  const world = newWorld(clock, { authentication: users.authentication, ...parts });
  const handler = eitherProtocol(new S3(world.core, { domain: DOMAIN }), world.swift);
  const server = await startObjectServer({
    host: '127.0.0.1',
    port: 0,
    tls: null,
    handler,
    log: memoryLog().log,
    ...(monitor && { monitor }),
  });
  onTestFinished(() => server.close());
  const endpoint = `http://127.0.0.1:${server.port}`;
  const client = (user: string, config: S3ClientConfig = {}) =>
    new S3Client({
      endpoint,
      region: 'us-east-1',
      defaultsMode: 'standard',
      credentials: users.s3Keys(user),
      maxAttempts: 1,
      systemClockOffset: clock.wallMs() - Date.now(),
      ...config,
    });
  /** Sends a Swift request. Its path starts with the account. */
  const viaSwift = (request: Request, user: keyof typeof tokens = 'anna') => send(world.swift, request, tokens[user]);
  await viaSwift({ method: 'PUT', path: 'demo/bucket' });
  const [anna, carl, bob] = [client('demo:anna'), client('demo:carl'), client('other:bob')];
  return { ...world, users, endpoint, client, anna, carl, bob, viaSwift };
}

export type S3World = Awaited<ReturnType<typeof s3World>>;

/** Returns the status and the error code of a request that must fail, as in `404 NoSuchKey`. */
export function failure(request: Promise<unknown>): Promise<string> {
  return request.then(
    () => 'no failure',
    (error) => (error.$metadata ? `${error.$metadata.httpStatusCode} ${error.name}` : Promise.reject(error)),
  );
}
