/** What the processes of an object gateway share: the listening socket, and the sums of their statistics. */
import { once } from 'node:events';
import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import type { GatewayStatistics } from '../../../src/cluster/objects-methods.ts';
import { NbdSockets } from '../../../src/daemon/front/nbd-sockets.ts';
import { GatewayTotals } from '../../../src/services/metrics/gateway-totals.ts';
import { ObjectGateway } from '../../../src/services/object-gateway/gateway.ts';
import { GatewaySocket } from '../../../src/services/object-gateway/socket.ts';

/** The other program offers to share its port. */
async function occupyPort() {
  const server = createServer().listen({ host: '127.0.0.1', port: 0, reusePort: true });
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  return { server, address: { host: '127.0.0.1', port: (server.address() as AddressInfo).port } };
}

it('refuses a port that is in use, binds it once it is free, and closes it after its last user', async () => {
  const { server, address } = await occupyPort();
  const socket = new GatewaySocket(address);
  const refusal = { reason: { code: 'in-use', hint: expect.stringContaining('objects.listen') } };
  expect(await Promise.allSettled([socket.acquire(), socket.acquire()])).toMatchObject([refusal, refusal]);
  await once(server.close(), 'close');
  const [[fd], [same]] = await Promise.all([socket.acquire(), socket.acquire()]);
  expect(same).toBe(fd);
  socket.release();
  expect([socket.isOpen, existsSync(`/proc/self/fd/${fd}`)]).toEqual([true, true]);
  socket.release();
  expect([socket.isOpen, existsSync(`/proc/self/fd/${fd}`)]).toEqual([false, false]);
});

it('serves objects while the port of the files page is in use', async () => {
  const { server, address } = await occupyPort();
  const socket = new GatewaySocket({ ...address, port: 0 }, address);
  expect(await socket.acquire()).toHaveLength(1);
  expect(socket).toMatchObject({ error: null, pageError: expect.stringContaining('is in use') });
  socket.release();
  await once(server.close(), 'close');
  expect([(await socket.acquire()).length, socket.pageError]).toEqual([2, null]);
  socket.release();
});

it('refuses an NBD port that is in use, instead of passing on an unbound socket', async () => {
  const { address } = await occupyPort();
  const directory = mkdtempSync(join(tmpdir(), 'nbd-sockets-'));
  const sockets = new NbdSockets();
  onTestFinished(() => {
    sockets.close();
    rmSync(directory, { recursive: true });
  });
  const endpoints = { socket: join(directory, 'nbd.sock'), access: { group: null, mode: 0o600 }, listen: address };
  await expect(sockets.bind(endpoints)).rejects.toMatchObject({ code: 'in-use' });
});

it('names the node, its file and the setting when a clone needs a gateway', async () => {
  const config = { name: 'n3', file: '/srv/n3/node.toml', objects: null };
  const unused = null as never;
  const gateway = new ObjectGateway({ config, clock: new ManualClock() } as never, unused, unused, unused);
  await expect(gateway.layOut(unused, unused)).rejects.toMatchObject({
    code: 'unavailable',
    message: expect.stringContaining('node n3'),
    hint: expect.stringMatching(/127\.0\.0\.1:8080.*\/srv\/n3\/node\.toml.*restart/),
  });
});

/** Every counter is `count`, and every gauge is `gauge`. */
function statistics(count: number, gauge = 1): GatewayStatistics {
  const latency = { counts: [count, 0], sumMs: count };
  const bytes = { receivedBytes: count, sentBytes: count };
  return {
    ...{ processes: gauge, connections: gauge, droppedLogLines: null, checksumMismatches: count, rateLimited: count },
    operations: [{ operation: 'get_object', requests: { 200: count }, latency, inFlight: gauge, ...bytes }],
  };
}

it('sums the processes, and no counter falls when one of them stalls or restarts', () => {
  const totals = new GatewayTotals<string>();
  totals.report('a', statistics(10));
  totals.report('b', statistics(200));
  expect(totals.sum(['a', 'b'])).toEqual(statistics(210, 2));
  totals.report('a', statistics(20));
  expect(totals.sum(['a'])).toEqual(statistics(220, 1));
  totals.retire('b');
  totals.retire('b');
  totals.report('b', statistics(3));
  expect(totals.sum(['a', 'b'])).toEqual(statistics(223, 2));
  totals.reset();
  totals.report('a', statistics(1));
  expect(totals.sum(['a'])).toEqual(statistics(1));
});
