import { afterEach, expect, it } from 'vitest';
import { EMPTY } from '../../src/base/index.ts';
import type { Link, LinkPolicy, Peer, Responder, Timing } from '../../src/net/index.ts';
import { FaultyWire } from './faulty-wire.ts';
import { echo, linkBetween, type Member, startMember, startMembers, stopAll, until } from './hosts.ts';

const TIMING = { keepAliveMs: 10, deadPeerMs: 20_000, idleMs: 10, connectTimeoutMs: 20_000, dialGraceMs: 600_000 };
const WAIT_MS = 20_000;
const wires: FaultyWire[] = [];

afterEach(async () => {
  await stopAll();
  await Promise.all(wires.splice(0).map((wire) => wire.stop()));
});

function allow(at: Member, peer: Member, policy: LinkPolicy, more: Partial<Peer> = {}): Link {
  at.host.setPeers([{ peerId: peer.host.peerId, name: 'peer', addresses: peer.host.addresses, policy, ...more }]);
  return linkBetween(at, peer);
}

async function pair(timing: Partial<Timing> = {}) {
  const [a, b] = (await startMembers(2, { traffic: ['bulk'], timing: { ...TIMING, ...timing } })) as [Member, Member];
  return { a, b, ab: allow(a, b, 'on-demand'), ba: allow(b, a, 'on-demand') };
}

async function wireTo({ host }: Member): Promise<FaultyWire> {
  wires.push(await FaultyWire.before(host.addresses[0]!));
  return wires.at(-1)!;
}

async function call(link: Link): Promise<void> {
  await link.reach(WAIT_MS);
  await link.call(1, EMPTY, null, { timeoutMs: WAIT_MS });
}

/** Waits until the link has proposed to close and was declined, twice. */
async function declined(link: Link): Promise<void> {
  const session = (link as unknown as { session: { idle: { stay(): void } } }).session.idle;
  const stay = session.stay.bind(session);
  let count = 0;
  session.stay = () => {
    count++;
    stay();
  };
  await until('two declined proposals', () => count >= 2);
}

it('dials at first use from either end, and closes when idle without an error', async () => {
  const { a, b, ab, ba } = await pair();
  for (const { host } of [a, b]) host.handle('bulk', echo);
  expect([ab.dormant, ba.dormant]).toEqual([true, true]);
  for (const link of [ab, ba]) {
    await call(link);
    await until('closed', () => ab.state.status === 'idle' && ba.state.status === 'idle');
    expect([ab.dormant, ba.dormant, ab.state.error, ba.state.error]).toEqual([true, true, null, null]);
  }
  expect([ab.incarnation, ba.incarnation]).toEqual([2, 2]);
  expect([ab.losses, ba.losses]).toEqual([0, 0]);
});

it('makes one connection when both ends dial at once, and fails no call', async () => {
  const { a, b, ab, ba } = await pair();
  for (const { host } of [a, b]) host.handle('bulk', echo);
  for (let round = 1; round <= 10; round++) {
    const releases = [ab.hold(), ba.hold()];
    await Promise.all((round % 2 === 0 ? [ab, ba] : [ba, ab]).map(call));
    for (const release of releases) release();
    await until('closed', () => ab.state.status === 'idle' && ba.state.status === 'idle');
    expect([ab.incarnation, ba.incarnation]).toEqual([round, round]);
  }
});

it('delivers a message that crosses the proposal to close', async () => {
  const { a, b, ba } = await pair();
  const wire = await wireTo(b);
  const ab = allow(a, b, 'on-demand', { addresses: [wire.address] });
  let received = 0;
  a.host.handle('bulk', { ...echo, message: () => void received++ });
  const release = ba.hold();
  allow(b, a, 'on-demand', { addresses: [] });
  await ab.waitUp(WAIT_MS);
  await ba.waitUp(WAIT_MS);
  wire.freeze();
  await until('closing', () => !ab.connected);
  // The peer reads the proposal before this message can leave it.
  b.host.handle('bulk', echo);
  const session = (ba as unknown as { session: { takeClose(count: number): void } }).session;
  const takeClose = session.takeClose.bind(session);
  session.takeClose = (count) => {
    session.takeClose = takeClose;
    expect(ba.send(1, EMPTY)).toBe(true);
    release();
    takeClose(count);
  };
  wire.thaw();
  await until('the message', () => received === 1);
});

it('dials again for a call that starts while the link is closing', async () => {
  const { a, b, ba } = await pair();
  b.host.handle('bulk', echo);
  const wire = await wireTo(b);
  const ab = allow(a, b, 'on-demand', { addresses: [wire.address] });
  const release = ab.hold();
  await call(ab);
  const releasePeer = ba.hold();
  wire.freeze();
  release();
  await until('closing', () => !ab.connected);
  const calling = call(ab);
  releasePeer();
  wire.thaw();
  await calling;
  expect(ab.incarnation).toBe(2);
});

it('stays open while the peer holds the link, or regards it as standing', async () => {
  const { a, b, ab, ba } = await pair();
  const release = ba.hold();
  await until('up', () => ab.incarnation === 1);
  await declined(ab);
  allow(b, a, 'mutual');
  release();
  await declined(ab);
  allow(b, a, 'on-demand');
  await until('closed', () => ab.state.status === 'idle');
  expect(ab.incarnation).toBe(1);
});

it('stays open while a request is outstanding', async () => {
  const { b, ab } = await pair();
  const other = await pair();
  const responders: Responder[] = [];
  b.host.handle('bulk', { ...echo, request: (...given) => void responders.push(given[4]) });
  const calling = call(ab);
  await until('the request', () => responders.length > 0);
  await other.ab.reach(WAIT_MS);
  await until('an unused link has closed', () => other.ab.state.status === 'idle');
  responders[0]!.reply(0, EMPTY);
  await calling;
});

it('never proposes to close to a peer of wire version 1', async () => {
  const options = { traffic: ['bulk'] as const, timing: TIMING };
  const [a, old] = [
    await startMember(options),
    await startMember({ ...options, wireVersions: { oldest: 1, newest: 1 } }),
  ];
  allow(old, a, 'on-demand');
  const link = allow(a, old, 'on-demand');
  await link.reach(WAIT_MS);
  const other = await pair();
  await other.ab.reach(WAIT_MS);
  await until('an unused link has closed', () => other.ab.state.status === 'idle');
  expect(link.connected).toBe(true);
});

it('fails with the first refused attempt, and succeeds as soon as the peer is back', async () => {
  const { a, b } = await pair({ idleMs: 600_000 });
  const wire = await wireTo(b);
  const ab = allow(a, b, 'on-demand', { addresses: [wire.address] });
  wire.refuseNew(true);
  await expect(ab.reach(600_000)).rejects.toMatchObject({ code: 'unavailable' });
  expect([ab.dormant, wire.accepted]).toEqual([false, 1]);
  wire.refuseNew(false);
  await ab.reach(WAIT_MS);
});

it('dials for a dropped message instead of waiting for a peer that should dial', async () => {
  const { a, b } = await pair();
  const ab = allow(a, b, 'accept');
  expect(ab.send(1, EMPTY)).toBe(false);
  await until('up', () => ab.connected);
});

it('tolerates the longer keep-alive interval that a peer announces, and still detects its silence', async () => {
  const { a, b } = await pair({ keepAliveMs: 100, deadPeerMs: 300 });
  const wire = await wireTo(b);
  const ba = allow(b, a, 'accept', { keepAliveFactor: 4 });
  const ab = allow(a, b, 'dial', { addresses: [wire.address], keepAliveFactor: 8 });
  await ab.waitUp(WAIT_MS);
  const factorAt = (link: unknown) => (link as { session: { peerFactor: number } | null }).session?.peerFactor;
  await until('announced', () => factorAt(ab) === 4 && factorAt(ba) === 8);
  wire.freeze();
  const { message } = await new Promise<Error>((resolve) => ab.onDown((_, error) => resolve(error)));
  expect(Number(/unresponsive for (\d+) ms/.exec(message)?.[1])).toBeGreaterThanOrEqual(1200);
});
