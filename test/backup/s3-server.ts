/** Mock servers on loopback for the S3 target. */
import { once } from 'node:events';
import { createServer, type RequestListener, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { onTestFinished, vi } from 'vitest';
import { type Transport, type TransportOptions, withTransport } from '../../src/backup/target/transport.ts';
import type { Clock } from '../../src/base/index.ts';
import { systemClock } from '../../src/daemon/clock.ts';

/** Returns the port. */
async function listen(server: Server): Promise<number> {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => server.close().closeAllConnections());
  return (server.address() as AddressInfo).port;
}

export const serve = async (listener: RequestListener) => `http://127.0.0.1:${await listen(createServer(listener))}`;

/** Replaces the AWS and proxy settings of the test's user. */
export function useEnvironment(variables: Record<string, string> = {}): void {
  onTestFinished(() => void vi.unstubAllEnvs());
  for (const name of Object.keys(process.env)) if (/^AWS_|_proxy$/i.test(name)) vi.stubEnv(name, undefined);
  for (const [name, value] of Object.entries({ HOME: '/nonexistent', ...variables })) vi.stubEnv(name, value);
}

/** A clock that jumps to the end of each timer. */
export function skippingClock(): Clock {
  let nowMs = 0;
  return {
    ...systemClock,
    nowMs: () => nowMs,
    setTimer(delayMs, callback) {
      const dueMs = nowMs + delayMs;
      const immediate = setImmediate(() => {
        nowMs = Math.max(nowMs, dueMs);
        callback();
      });
      return { cancel: () => clearImmediate(immediate) };
    },
  };
}

/** `server` is an endpoint, or the handler of a new server. */
export async function against<Result>(
  server: RequestListener | string,
  work: (target: Transport) => Promise<Result>,
  options: Partial<TransportOptions> = {},
): Promise<Result> {
  const endpoint = typeof server === 'string' ? server : await serve(server);
  const s3 = { endpoint, region: 'test', credentials: { accessKeyId: 'hush', secretAccessKey: 'hush' }, ...options.s3 };
  return withTransport('s3://bucket/p', { clock: skippingClock(), ...options, s3 }, work);
}
