/** A gateway without a quorum, and an unresponsive proxy. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect, it, onTestFinished, vi } from 'vitest';
import { ManualClock } from '../../chaos/sim/manual-clock.ts';
import { text } from '../../src/gateway/object-http/exchange.ts';
import { HttpClient } from '../../src/object-client/http.ts';
import { withSession } from '../../src/object-client/session.ts';
import { waitFor } from '../support/wait.ts';
import { startGateway } from './support.ts';

it('reports the wait, and counts slow attempts against the time for retries', async () => {
  const { sessionOf, intercept, requests } = await startGateway();
  const clock = new ManualClock();
  const setTimer = vi.spyOn(clock, 'setTimer');
  const onWait = vi.fn();
  intercept(async () => {
    clock.advance(10_000);
    return text(503, 'No quorum.');
  });
  const failure = withSession({ ...sessionOf(), clock, onWait }, async () => undefined).catch((error) => error);
  await waitFor(() => expect(setTimer).toHaveBeenCalledWith(100, expect.anything()));
  expect(onWait.mock.lastCall).toMatchObject([{ seconds: 10, cause: null }]);
  clock.advance(100);
  expect([(await failure).code, requests.length]).toEqual(['unavailable', 2]);
  clock.advance(60_000);
  expect(onWait.mock.lastCall).toMatchObject([{ seconds: 20, cause: 'unavailable (HTTP 503)' }]);
});

it('ends a stalled tunnel, and aborts one that is being opened', async () => {
  const server = createServer().listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  const proxy = new URL(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
  const controller = new AbortController();
  const http = new HttpClient({ clock: new ManualClock(), signal: controller.signal, proxy });
  const request = {
    method: 'GET',
    origin: new URL(`https://${proxy.host}`),
    path: '/',
    retries: 0,
    idleTimeoutMs: 1,
  } as const;
  for (const expected of ['does not respond', 'aborted']) {
    const failure = http.send(request).catch(String);
    const [, socket] = await once(server, 'connect');
    onTestFinished(() => void socket.destroy());
    if (expected === 'aborted') controller.abort();
    else socket.write('HTTP/1.1 200 OK\r\n\r\n');
    expect(await failure).toContain(expected);
  }
});
