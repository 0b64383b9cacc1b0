/** Links over a network that stalls, breaks and recovers. */
import { type AddressInfo, createServer } from 'node:net';
import { afterEach, expect, it } from 'vitest';
import { type ArchipelagoError, pause } from '../../src/base/index.ts';
import { type Completion, DEFAULT_TIMING, type NetOptions, type Responder } from '../../src/net/index.ts';
import { FaultyWire } from './faulty-wire.ts';
import { bytes, connectAll, echo, linkBetween, type Member, realClock, startMembers, stopAll, until } from './hosts.ts';

const NONE = new Uint8Array(0);
const MIB = 1024 * 1024;
const proxies: FaultyWire[] = [];

afterEach(async () => {
  await stopAll();
  for (const proxy of proxies.splice(0)) await proxy.stop();
});

/** `a` reaches `b` through a proxy. Only one side dials, so the proxy carries all their traffic. */
async function pairThroughProxy(
  options: Partial<NetOptions> = {},
): Promise<{ a: Member; b: Member; proxy: FaultyWire }> {
  const [a, b] = (await startMembers(2, { ...options, timing: { dialGraceMs: 3_600_000, ...options.timing } })) as [
    Member,
    Member,
  ];
  const proxy = await FaultyWire.before(b.host.addresses[0]!);
  proxies.push(proxy);
  a.host.setPeers([{ peerId: b.host.peerId, name: 'b', addresses: [proxy.address] }]);
  b.host.setPeers([{ peerId: a.host.peerId, name: 'a', addresses: [] }]);
  return { a, b, proxy };
}

async function bothUp(a: Member, b: Member): Promise<void> {
  for (const traffic of ['control', 'bulk'] as const) {
    await linkBetween(a, b, traffic).waitUp(20_000);
    await linkBetween(b, a, traffic).waitUp(20_000);
  }
}

/** Counts the outcomes of a request. */
function counting(): Completion & { replies: number; failures: ArchipelagoError[] } {
  return {
    replies: 0,
    failures: [],
    replied() {
      this.replies += 1;
    },
    failed(error) {
      this.failures.push(error);
    },
  };
}

it('fails each outstanding request once when the connection breaks, then reconnects', async () => {
  const { a, b, proxy } = await pairThroughProxy();
  const held: Responder[] = [];
  b.host.handle('bulk', {
    message() {},
    request: (_l, type, _m, _p, responder) => (type === 1 ? held.push(responder) : responder.reply(2, NONE)),
  });
  await bothUp(a, b);
  const link = linkBetween(a, b);
  const downs: number[] = [];
  const order: string[] = [];
  link.onDown((incarnation) => {
    downs.push(incarnation);
    order.push('down');
  });
  link.onUp(() => order.push('up'));
  const requests = Array.from({ length: 20 }, counting);
  for (const request of requests) link.request(1, NONE, bytes(1000), request);
  await until('the requests are there', () => held.length === 20);

  // A retry from within the failure callback must neither use the dead connection nor be lost.
  const again = counting();
  requests[0]!.failed = (error) => {
    requests[0]!.failures.push(error);
    link.request(1, NONE, null, again);
  };
  proxy.cut();
  await until('down', () => downs.length === 1);
  await until('the repeated request failed', () => again.failures.length === 1);
  for (const { failures, replies } of requests) {
    expect(replies).toBe(0);
    // The request may have been executed, and `unavailable` would mean that it was not.
    expect(failures.map(({ code }) => code)).toEqual(['timeout']);
  }
  expect(link.outstandingRequests).toBe(0);

  await bothUp(a, b);
  expect(link.incarnation).toBe(2);
  // Responses for the old connection are discarded, and not matched to new requests with the same ids.
  const fresh = counting();
  link.request(1, NONE, null, fresh);
  for (const responder of held.splice(0, 20)) responder.reply(99, NONE);
  expect((await link.call(2, NONE, null, { timeoutMs: 5000 })).status).toBe(2);
  expect(fresh.replies).toBe(0);
  expect(order).toEqual(['down', 'up']);
});

it('detects an unresponsive peer on both sides after the timeout, and reconnects', async () => {
  const { a, b, proxy } = await pairThroughProxy();
  await bothUp(a, b);
  // Wait longer than the dead-peer timeout: keep-alives keep an idle link up.
  await new Promise((resolve) => setTimeout(resolve, 2500));
  expect([linkBetween(a, b).incarnation, linkBetween(b, a).incarnation]).toEqual([1, 1]);
  const reasons: string[] = [];
  for (const link of [linkBetween(a, b), linkBetween(b, a)])
    link.onDown((_incarnation, error) => reasons.push(error.message));
  proxy.freeze();
  await until('both sides are down', () => !linkBetween(a, b).connected && !linkBetween(b, a).connected);
  // The timeout runs from the last keep-alive, which on a busy machine can be long before the freeze.
  const idleMs = Number(/unresponsive for (\d+) ms/.exec(reasons[0]!)?.[1]);
  expect(idleMs, reasons[0]).toBeGreaterThanOrEqual(DEFAULT_TIMING.deadPeerMs);
  proxy.thaw();
  proxy.cut();
  await bothUp(a, b);
});

it('does not count its own pauses against the peer', async () => {
  // A paused process only observes a jump in time. Ten pauses of ten seconds hit the links in all phases.
  let pausedMs = 0;
  const { a, b } = await pairThroughProxy({ clock: { ...realClock, nowMs: () => realClock.nowMs() + pausedMs } });
  await bothUp(a, b);
  for (let i = 0; i < 10; i++) {
    pausedMs += 10_000;
    await new Promise((resolve) => setTimeout(resolve, 130));
  }
  for (const traffic of ['control', 'bulk'] as const) {
    expect(linkBetween(a, b, traffic).incarnation).toBe(1);
    expect(linkBetween(b, a, traffic).connected).toBe(true);
  }
});

it("bounds a sender's memory by dropping messages while the peer does not read, then recovers", async () => {
  const limits = { maxQueuedBytes: 4 * MIB, maxPayloadBytes: 8 * MIB, maxOutstandingBytes: 16 * MIB };
  const { a, b, proxy } = await pairThroughProxy({ limits, timing: { deadPeerMs: 60_000 } });
  let received = 0;
  b.host.handle('bulk', { ...echo, message: () => (received += 1) });
  await bothUp(a, b);
  const link = linkBetween(a, b);
  proxy.freeze();
  let accepted = 0;
  // Fill the network's own buffers too, by sending until the queue has been full for a while.
  for (let refused = 0; refused < 20; ) {
    if (link.send(1, NONE, bytes(256 * 1024))) accepted += 1;
    else refused += 1;
    await new Promise((resolve) => setTimeout(resolve, 2));
  }
  expect(link.writable).toBe(false);
  expect(link.queuedBytes).toBeLessThan(4 * MIB + 256 * 1024 + 100);
  const requests: (Completion & { replies: number; failures: ArchipelagoError[] })[] = [];
  for (let i = 0; i < 100; i++) {
    const request = counting();
    requests.push(request);
    link.request(1, NONE, bytes(MIB), request, MIB);
  }
  expect(link.outstandingRequests).toBe(8);
  await until('the rest was refused', () => requests.filter(({ failures }) => failures.length === 1).length === 92);
  let writable = 0;
  link.onWritable(() => (writable += 1));
  proxy.thaw();
  await until(
    'the requests have their replies',
    () => requests.filter(({ replies }) => replies === 1).length === 8,
    30_000,
  );
  expect(received).toBe(accepted);
  expect(writable).toBeGreaterThan(0);
  expect(link.writable).toBe(true);
  expect(link.incarnation).toBe(1);
});

it('closes the connection of a peer that exceeds its request limit', async () => {
  const { a, b } = await pairThroughProxy({ limits: { maxOutstandingRequests: 4 } });
  b.host.handle('bulk', { message() {}, request() {} });
  await bothUp(a, b);
  const link = linkBetween(a, b);
  const reasons: string[] = [];
  linkBetween(b, a).onDown((_incarnation, error) => reasons.push(error.message));
  // A sender that ignores its credit.
  const session = (link as unknown as { session: { maxRequests: number } }).session;
  session.maxRequests = 100;
  for (let i = 0; i < 5; i++) link.request(1, NONE, null, counting());
  await until('the connection is closed', () => reasons.length === 1);
  expect(reasons[0]).toMatch(/exceeded the limit on outstanding requests/);
});

it('closes the connection of a peer that sends an oversized frame', async () => {
  const limits = { maxPayloadBytes: MIB };
  const { a, b } = await pairThroughProxy({ limits });
  let received = 0;
  b.host.handle('bulk', { ...echo, message: () => (received += 1) });
  await bothUp(a, b);
  const reasons: string[] = [];
  linkBetween(b, a).onDown((_incarnation, error) => reasons.push(error.message));
  const session = (linkBetween(a, b) as unknown as { session: { maxPayloadBytes: number } }).session;
  session.maxPayloadBytes = 4 * MIB;
  linkBetween(a, b).send(1, NONE, bytes(2 * MIB));
  await until('the connection is closed', () => reasons.length === 1);
  expect(reasons[0]).toMatch(/exceeds the limit/);
  expect(received).toBe(0);
  await bothUp(a, b);
});

it('backs off while the peer is down', async () => {
  const { a, b, proxy } = await pairThroughProxy({ timing: { minBackoffMs: 50, maxBackoffMs: 400 } });
  proxy.refuseNew(true);
  await until('a few attempts', () => proxy.accepted >= 3);
  const [before, beforeMs] = [proxy.accepted, realClock.nowMs()];
  await new Promise((resolve) => setTimeout(resolve, 1300));
  // Without backoff there would be four times as many.
  expect(proxy.accepted - before).toBeLessThanOrEqual((realClock.nowMs() - beforeMs) / 200);
  expect(linkBetween(a, b).state).toMatchObject({ status: 'connecting', error: { code: 'unavailable' } });
  proxy.refuseNew(false);
  await bothUp(a, b);
});

it.each(['first', 'last'])('reaches a peer with two addresses when the %s one is dead', async (place) => {
  const [a, b] = (await startMembers(2, { timing: { connectTimeoutMs: 1000 } })) as [Member, Member];
  // This server accepts connections and never responds.
  const silent = createServer();
  await new Promise<void>((resolve) => silent.listen(0, '127.0.0.1', resolve));
  const addresses = [`/ip4/127.0.0.1/tcp/${(silent.address() as AddressInfo).port}`, b.host.addresses[0]!];
  a.host.setPeers([
    { peerId: b.host.peerId, name: 'b', addresses: place === 'first' ? addresses : addresses.reverse() },
  ]);
  b.host.setPeers([{ peerId: a.host.peerId, name: 'a', addresses: [] }]);
  await bothUp(a, b);
  silent.close();
});

it('is dialled by a peer that it can no longer reach, and keeps that connection', async () => {
  const timing = { dialGraceMs: 50 };
  const [a, b] = (await startMembers(2, { timing })) as [Member, Member];
  const peer = ({ host }: Member, addresses: string[]) => ({ peerId: host.peerId, name: 'peer', addresses });
  a.host.setPeers([peer(b, ['/ip4/127.0.0.1/tcp/1'])]);
  b.host.setPeers([peer(a, a.host.addresses)]);
  const links = (['control', 'bulk'] as const).flatMap((traffic) => [
    linkBetween(a, b, traffic),
    linkBetween(b, a, traffic),
  ]);
  await Promise.all(links.map((link) => link.waitUp(10_000)));
  a.host.setPeers([peer(b, b.host.addresses)]);
  await pause(realClock, 300);
  expect(links.map(({ connected, incarnation }) => [connected, incarnation])).toEqual(Array(4).fill([true, 1]));
});

it('agrees with its peer on one connection if both dial simultaneously', async () => {
  for (let round = 0; round < 10; round++) {
    const pair = (await startMembers(2, { timing: { dialGraceMs: 1 + round } })) as [Member, Member];
    await connectAll(pair);
    await pause(realClock, 100);
    const links = (['control', 'bulk'] as const).flatMap((traffic) => [
      linkBetween(...pair, traffic),
      linkBetween(pair[1], pair[0], traffic),
    ]);
    const before = links.map(({ incarnation }) => incarnation);
    await pause(realClock, 200);
    expect(links.map(({ incarnation }) => incarnation)).toEqual(before);
    expect(links.every(({ connected }) => connected)).toBe(true);
    await stopAll();
  }
});
