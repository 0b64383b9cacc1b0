/**
 * A client is handed from one server to another, as in a node restart. It sees no disconnect, no error, and one reply
 * per request.
 */
import { type ChildProcess, fork, type SendHandle } from 'node:child_process';
import { once } from 'node:events';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { ArchipelagoError, Prng } from '../../../src/base/index.ts';
import type { SocketHandle } from '../../../src/gateway/nbd/adopt.ts';
import type { MovingClient } from '../../../src/gateway/nbd/connection.ts';
import type { NbdServerOptions } from '../../../src/gateway/nbd/server.ts';
import * as nbd from '../../../src/nbd/protocol.ts';
import { RamVolume } from './ram-device.ts';
import { noise, RawClient, requestHeader, serve, turns, until } from './support.ts';

const MIB = 1024 * 1024;

type Moved = [MovingClient, SocketHandle];

let mirror: ChildProcess;
beforeAll(() => {
  mirror = fork(new URL('mirror.ts', import.meta.url));
});
afterAll(() => void mirror.disconnect());

/** Passes the handle through another process, so that no state of the first server stays attached to it. */
async function onItsWay([client, handle]: Moved): Promise<Moved> {
  const arrived = once(mirror, 'message') as Promise<Moved>;
  mirror.send(client, handle as unknown as SendHandle, () => handle.close());
  return arrived;
}

/** Two consecutive servers of the same volume. */
async function twoServers(before: RamVolume, after = before, options: Partial<NbdServerOptions> = {}) {
  const first = await serve({ v: before }, { name: 'n1', ...options });
  const second = await serve({ v: after }, { name: 'n1', ...options });
  const moved: Moved[] = [];
  onTestFinished(() => {
    for (const [, handle] of moved) handle.close();
  });
  const hurry = new AbortController();
  return {
    first,
    second,
    moved,
    hurry,
    leave: () => first.server.leave((client, handle) => moved.push([client, handle]), hurry.signal),
    arrive: async () => {
      for (const each of moved.splice(0)) second.server.take(...(await onItsWay(each)));
    },
  };
}

/** Blocks and releases I/O. */
function gate() {
  const held: (() => void)[] = [];
  return {
    schedule: (run: () => void) => void held.push(run),
    held,
    open: () => void held.splice(0).map((run) => run()),
  };
}

it('an idle client keeps its negotiated options', async () => {
  const { path, ...servers } = await twoServers(new RamVolume(MIB)).then((both) => ({
    ...both,
    path: both.first.path,
  }));
  const client = new RawClient(path);
  await client.attach('v', { structured: true });
  await servers.leave();
  expect(servers.moved.map(([{ address, exportName, unanswered }]) => [address, exportName, unanswered])).toEqual([
    ['n1/1', 'v', ''],
  ]);
  client.send(requestHeader({ command: nbd.CMD_WRITE, length: 512, cookie: 7n }), noise(512, 1));
  await turns(5);
  await servers.arrive();
  expect(await client.simpleReply()).toEqual({ errno: 0, cookie: 7n });
  client.send(requestHeader({ command: nbd.CMD_READ, length: 512, cookie: 8n }));
  const chunk = await client.chunk();
  expect([chunk.type, chunk.cookie, chunk.payload.subarray(8).equals(noise(512, 1))]).toEqual([
    nbd.REPLY_OFFSET_DATA,
    8n,
    true,
  ]);
  const newcomer = new RawClient(servers.second.path);
  await newcomer.attach('v');
  expect(servers.second.server.clientsOf({ id: 1 as never, name: 'v' }).map(({ address }) => address)).toEqual([
    'n1/1',
    'n1/2',
  ]);
});

it('requests in flight complete before the handover, and no new ones start', async () => {
  const { schedule, held, open } = gate();
  const volume = new RamVolume(MIB, { schedule });
  const servers = await twoServers(volume, new RamVolume(MIB));
  const client = new RawClient(servers.first.path);
  await client.attach('v');
  client.send(requestHeader({ command: nbd.CMD_WRITE, length: 4096, cookie: 1n }), noise(4096, 1));
  await until(() => held.length === 1);
  const left = servers.leave();
  client.send(requestHeader({ command: nbd.CMD_FLUSH, cookie: 2n }));
  await turns(5);
  expect([servers.moved.length, volume.submitted]).toEqual([0, 1]);
  open();
  await left;
  expect(await client.simpleReply()).toEqual({ errno: 0, cookie: 1n });
  await servers.arrive();
  expect(await client.simpleReply()).toEqual({ errno: 0, cookie: 2n });
  expect(volume.submitted).toBe(1);
});

it('a client moves if one of its requests completes just before the deadline', async () => {
  const { schedule, held, open } = gate();
  const servers = await twoServers(new RamVolume(MIB, { schedule }));
  const client = new RawClient(servers.first.path);
  await client.attach('v');
  client.send(...[1n, 2n].map((cookie) => requestHeader({ command: nbd.CMD_FLUSH, cookie })));
  await until(() => held.length === 2);
  const left = servers.leave();
  setImmediate(held.shift()!);
  setImmediate(() => servers.hurry.abort());
  await left;
  open();
  expect(servers.moved.length).toBe(1);
  expect(await client.simpleReply()).toEqual({ errno: 0, cookie: 1n });
});

it('requests outstanding at the deadline move with the client, in order, and get one reply', async () => {
  const { schedule, held, open } = gate();
  const stuck = new RamVolume(4 * MIB, { schedule });
  const next = new RamVolume(4 * MIB);
  const servers = await twoServers(stuck, next);
  const client = new RawClient(servers.first.path);
  await client.attach('v');
  // Request objects are pooled, so the second batch starts with the last object of the first.
  client.send(...[1n, 2n, 3n].map((cookie) => requestHeader({ command: nbd.CMD_FLUSH, cookie })));
  await until(() => held.length === 3);
  open();
  for (let i = 0; i < 3; i++) await client.simpleReply();
  const seeds = [1, 2, 3, 4];
  const writes = seeds.flatMap((seed) => [
    requestHeader({
      command: nbd.CMD_WRITE,
      length: 4096,
      cookie: BigInt(seed),
      flags: seed % 2 === 0 ? nbd.CMD_FLAG_FUA : 0,
    }),
    noise(4096, seed),
  ]);
  // Add one large write whose payload has partly arrived.
  const large = noise(2 * MIB, 9);
  client.send(
    ...writes,
    requestHeader({ command: nbd.CMD_WRITE, length: large.length, cookie: 9n, offset: MIB }),
    large.subarray(0, MIB),
  );
  await until(() => held.length === 4);
  const left = servers.leave();
  servers.hurry.abort();
  expect(servers.moved.length).toBe(1);
  await servers.arrive();
  // The previous process is still running, but sends no more replies.
  open();
  await left;
  client.send(large.subarray(MIB));
  const cookies: bigint[] = [];
  for (let i = 0; i < 5; i++) cookies.push((await client.simpleReply()).cookie);
  expect(cookies).toEqual([1n, 2n, 3n, 4n, 9n]);
  expect([next.submitted, next.fuas]).toEqual([5, 2]);
  expect(Buffer.from(next.bytes.subarray(0, 4096)).equals(noise(4096, 4))).toBe(true);
  expect(Buffer.from(next.bytes.subarray(MIB, 3 * MIB)).equals(large)).toBe(true);
  client.send(requestHeader({ command: nbd.CMD_FLUSH, cookie: 10n }));
  expect(await client.simpleReply()).toEqual({ errno: 0, cookie: 10n });
});

it('the rest of a refused payload is not parsed as a request', async () => {
  const servers = await twoServers(new RamVolume(MIB));
  const client = new RawClient(servers.first.path);
  await client.attach('v');
  client.send(requestHeader({ command: nbd.CMD_WRITE, length: 100_000, cookie: 1n, offset: MIB }), noise(100, 1));
  expect(await client.simpleReply()).toEqual({ errno: nbd.ENOSPC, cookie: 1n });
  await servers.leave();
  await servers.arrive();
  client.send(noise(99_900, 2), requestHeader({ command: nbd.CMD_FLUSH, cookie: 2n }));
  expect(await client.simpleReply()).toEqual({ errno: 0, cookie: 2n });
});

it('a client finishes its handshake first, and a disconnected one is not handed over', async () => {
  const servers = await twoServers(new RamVolume(MIB));
  const [late, polite, silent] = [
    new RawClient(servers.first.path),
    new RawClient(servers.first.path),
    new RawClient(servers.first.path),
  ];
  await Promise.all([late.greet(), polite.attach('v'), silent.greet()]);
  polite.send(requestHeader({ command: nbd.CMD_DISC }));
  await polite.closed();
  const left = servers.leave();
  await late.ask(nbd.OPT_GO, Buffer.concat([Buffer.from([0, 0, 0, 1]), Buffer.from('v'), Buffer.alloc(2)]));
  await until(() => servers.moved.length === 1);
  servers.hurry.abort();
  await Promise.all([left, silent.closed()]);
  await servers.arrive();
  late.send(requestHeader({ command: nbd.CMD_FLUSH, cookie: 5n }));
  expect(await late.simpleReply()).toEqual({ errno: 0, cookie: 5n });
});

it('the connection ends if the volume no longer exists', async () => {
  const servers = await twoServers(new RamVolume(MIB));
  const client = new RawClient(servers.first.path);
  await client.attach('v');
  await servers.leave();
  servers.second.directory.volumes.clear();
  await expect(servers.arrive()).rejects.toThrow(ArchipelagoError);
});

it('a client that writes continuously across many handovers loses nothing and gets each reply once', async () => {
  const prng = new Prng(5);
  const volume = new RamVolume(MIB, {
    schedule: (run) => (prng.chance(0.5) ? run() : void setTimeout(run, prng.below(3))),
  });
  let from = await serve({ v: volume }, { name: 'n1', limits: { maxRequests: 8 } });
  const client = new RawClient(from.path);
  await client.attach('v');
  const model = Buffer.alloc(MIB);
  let sent = 0n;
  let isOver = false;
  const replied = new Set<bigint>();
  const sending = (async () => {
    while (!isOver) {
      // Ranges that do not overlap while they are in flight.
      const length = prng.chance(0.1) ? 100_000 : 1 + prng.below(5000);
      const offset = prng.below(MIB - length);
      const bytes = noise(length, Number(sent));
      bytes.copy(model, offset);
      const whole = Buffer.concat([requestHeader({ command: nbd.CMD_WRITE, length, offset, cookie: sent++ }), bytes]);
      const cut = prng.below(whole.length);
      client.send(whole.subarray(0, cut));
      await turns(prng.below(3));
      client.send(whole.subarray(cut));
      const { errno, cookie } = await client.simpleReply();
      expect([errno, replied.has(cookie)]).toEqual([0, false]);
      replied.add(cookie);
    }
  })();
  for (let move = 0; move < 50; move++) {
    const to = await serve({ v: volume }, { name: 'n1', limits: { maxRequests: 8 } });
    await turns(prng.below(20));
    const moved: Moved[] = [];
    await from.server.leave((...each) => moved.push(each), new AbortController().signal);
    expect(moved.length).toBe(1);
    for (const each of moved) to.server.take(...(await onItsWay(each)));
    from = to;
  }
  isOver = true;
  await sending;
  expect([BigInt(replied.size), volume.submitted]).toEqual([sent, Number(sent)]);
  expect(Buffer.from(volume.bytes).equals(model)).toBe(true);
});
