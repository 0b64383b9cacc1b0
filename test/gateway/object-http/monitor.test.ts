/** The request statistics of the object gateway, over real sockets. */
import { once } from 'node:events';
import { expect, it } from 'vitest';
import { RequestMonitor } from '../../../src/gateway/object-http/monitor.ts';
import { TestClock } from '../../objects/support.ts';
import { send } from '../swift/client.ts';
import { newWorld } from '../swift/world.ts';
import { monitoredServer } from './monitored-server.ts';

async function start() {
  const clock = new TestClock();
  const monitor = new RequestMonitor(clock);
  const of = (name: string) => monitor.statistics().find(({ operation }) => operation === name);
  return { ...(await monitoredServer(monitor)), clock, of };
}

it('counts requests by operation and status, with the bytes of their bodies', async () => {
  const { request, withLength, of } = await start();
  await request('PUT /v1/AUTH_demo/box/x', withLength(5), 'hello');
  await request('GET /v1/AUTH_demo/box/x');
  await request('GET /v1/AUTH_demo/box/x');
  await request('HEAD /v1/AUTH_demo/box/x');
  await request('GET /v1/AUTH_demo/box');
  await request('HEAD /v1/AUTH_demo/box/x', []);
  expect(of('put_object')).toMatchObject({ requests: { 201: 1 }, receivedBytes: 5, sentBytes: 0 });
  expect(of('get_object')).toMatchObject({ requests: { 200: 2 }, receivedBytes: 0, sentBytes: 10 });
  expect(of('head_object')).toMatchObject({ requests: { 200: 1, 401: 1 }, sentBytes: 0 });
  expect(of('get_container')).toMatchObject({ requests: { 200: 1 }, sentBytes: 'x\n'.length });
});

it('shows an upload while it is in flight, and counts it as aborted when the client disconnects', async () => {
  const { server, open, withLength, idle, clock, of } = await start();
  const socket = open('PUT /v1/AUTH_demo/box/x', withLength(10), 'abc');
  await expect
    .poll(() => of('put_object'), { interval: 1, timeout: 10_000 })
    .toMatchObject({ inFlight: 1, receivedBytes: 3 });
  expect(server.countConnections()).toBe(1);
  clock.advance(700);
  socket.destroy();
  await idle();
  expect(of('put_object')).toMatchObject({ receivedBytes: 3, sentBytes: 0, latency: { sumMs: 700 } });
  expect(of('put_object')?.requests).toEqual({ aborted: 1 });
});

it('counts a download as aborted when the client disconnects after the status', async () => {
  const { swift, credentials, open, idle, of } = await start();
  const body = Buffer.alloc(32 << 20);
  await send(swift, { method: 'PUT', path: 'demo/box/large', body }, credentials);
  const socket = open('GET /v1/AUTH_demo/box/large');
  await once(socket, 'readable');
  socket.destroy();
  await idle();
  expect(of('get_object')?.requests).toEqual({ aborted: 1 });
  expect(of('get_object')?.sentBytes).toBeLessThan(body.byteLength);
});

it.each([
  ['GET /auth/v1.0', 'authenticate', null],
  ['GET /info?x', 'info', null],
  ['GET /healthcheck', 'healthcheck', null],
  ['GET /any/other/path', 'other', null],
  ['GET /v1/', 'other', '/v1/'],
  ['HEAD /v1/AUTH_a/', 'head_account', 'AUTH_a'],
  ['PUT /v1/AUTH_%61/box/', 'put_container', 'AUTH_a'],
  ['DELETE /v1/AUTH_a%2Fbox%2fx', 'delete_object', 'AUTH_a'],
  ['GET /v1/AUTH_a/box/%ff', 'get_object', 'AUTH_a'],
  ['COPY /v1/AUTH_a/box/x', 'copy_object', 'AUTH_a'],
  ['POST /v1/AUTH_a?bulk-delete', 'bulk_delete', 'AUTH_a'],
  ['PATCH /v1/AUTH_a/box/x', 'other', 'AUTH_a'],
])('Swift classifies %s as %s', (line, operation, account) => {
  const [method = '', url = ''] = line.split(' ');
  expect(newWorld().swift.classify({ method, url, headers: {} })).toEqual({ operation, account });
});
