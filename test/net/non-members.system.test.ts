/** Non-member peers: they can send one request, and do nothing else. */
import { connect } from 'node:net';
import { afterEach, describe, expect, it } from 'vitest';
import { ArchipelagoError } from '../../src/base/index.ts';
import {
  ephemeralIdentity,
  type NonMemberService,
  type PeerIdentity,
  requestAsNonMember,
} from '../../src/net/index.ts';
import {
  connectAll,
  introduce,
  linkBetween,
  type Member,
  realClock,
  startMember,
  startMembers,
  stopAll,
  until,
} from './hosts.ts';

afterEach(stopAll);

const text = (bytes: Uint8Array) => Buffer.from(bytes).toString();
const bytesOf = (string: string) => Buffer.from(string);

/** A service that echoes requests and records their senders. */
class RecordingService implements NonMemberService {
  open = true;
  readonly senders: string[] = [];
  admits = () => this.open;
  async handle(peerId: string, body: Uint8Array): Promise<Uint8Array> {
    this.senders.push(peerId);
    if (text(body) === 'refuse') throw new ArchipelagoError('exists', 'the name is taken', { hint: 'another' });
    if (text(body) === 'never') return new Promise(() => undefined);
    return bytesOf(`${text(body)} to you`);
  }
}

async function member(service: RecordingService): Promise<Member> {
  return startMember({ nonMembers: service, purpose: 'control' });
}

async function ask(
  host: Member,
  body: string,
  fields: { identity?: PeerIdentity; peerId?: string; timeoutMs?: number } = {},
): Promise<string> {
  const identity = fields.identity ?? (await ephemeralIdentity());
  const { peerId = host.host.peerId, timeoutMs = 5000 } = fields;
  const request = { peerId, addresses: host.host.addresses, body: bytesOf(body), timeoutMs };
  return text(await requestAsNonMember(identity, 'control', request, realClock));
}

describe('a non-member peer', () => {
  it('gets a response, and is identified by its PeerId', async () => {
    const service = new RecordingService();
    const identity = await ephemeralIdentity();
    expect(await ask(await member(service), 'hello', { identity })).toBe('hello to you');
    expect(service.senders).toEqual([identity.peerId]);
  });

  it("receives the service's error unchanged", async () => {
    await expect(ask(await member(new RecordingService()), 'refuse')).rejects.toMatchObject({
      code: 'exists',
      message: 'the name is taken',
      hint: 'another',
    });
  });

  it('is refused while the service does not admit it, and if there is no service', async () => {
    const service = new RecordingService();
    service.open = false;
    await expect(ask(await member(service), 'hello')).rejects.toMatchObject({
      code: 'forbidden',
      message: expect.stringContaining('does not admit non-member peers'),
    });
    await expect(ask(await startMember({ purpose: 'control' }), 'hello')).rejects.toMatchObject({ code: 'forbidden' });
    expect(service.senders).toEqual([]);
  });

  it('sends nothing to a host with an unexpected identity', async () => {
    const service = new RecordingService();
    const { peerId } = await ephemeralIdentity();
    await expect(ask(await member(service), 'a secret', { peerId })).rejects.toMatchObject({ code: 'unavailable' });
    expect(service.senders).toEqual([]);
  });

  it('gets no link, even while it is admitted', async () => {
    const host = await member(new RecordingService());
    let nonMember = await startMember({ purpose: 'control' });
    while (nonMember.host.peerId > host.host.peerId) nonMember = await startMember({ purpose: 'control' });
    nonMember.host.setPeers([{ peerId: host.host.peerId, name: 'host', addresses: host.host.addresses }]);
    await until('the non-member was refused', () => linkBetween(nonMember, host, 'control').state.error !== null);
    expect(linkBetween(nonMember, host, 'control').connected).toBe(false);
    expect(linkBetween(host, nonMember, 'control').connected).toBe(false);
  });

  it('cannot send an oversized request', async () => {
    const service = new RecordingService();
    await expect(ask(await member(service), 'x'.repeat(4097))).rejects.toMatchObject({ code: 'unavailable' });
    expect(service.senders).toEqual([]);
    expect(await ask(await member(service), 'x'.repeat(4096))).toHaveLength(4096 + ' to you'.length);
  });

  it('times out at its own deadline', async () => {
    await expect(ask(await member(new RecordingService()), 'never', { timeoutMs: 300 })).rejects.toMatchObject({
      code: 'timeout',
    });
  });

  it('is limited to four at a time', async () => {
    const service = new RecordingService();
    const host = await member(service);
    const waiting = Array.from({ length: 4 }, () =>
      ask(host, 'never', { timeoutMs: 4000 }).catch((error: ArchipelagoError) => error.code),
    );
    await until('four requests have arrived', () => service.senders.length === 4);
    await expect(ask(host, 'hello')).rejects.toMatchObject({ code: expect.stringMatching(/forbidden|unavailable/) });
    expect(service.senders).toHaveLength(4);
    expect(await Promise.all(waiting)).toEqual(['timeout', 'timeout', 'timeout', 'timeout']);
    // Their slots are free again.
    expect(await ask(host, 'hello')).toBe('hello to you');
  });

  it('that only connects does not lock members out', async () => {
    const service = new RecordingService();
    const [a, b] = (await startMembers(2, { nonMembers: service, purpose: 'control' })) as [Member, Member];
    const sockets = Array.from({ length: 8 }, () =>
      connect(Number(b.host.addresses[0]!.split('/').at(-1)), '127.0.0.1').on('error', () => {}),
    );
    await connectAll([a, b]);
    for (const socket of sockets) socket.destroy();
  });
});

it('a member can send a request alongside its links, whether or not non-members are admitted', async () => {
  const service = new RecordingService();
  service.open = false;
  const [a, b] = (await startMembers(2, { nonMembers: service, purpose: 'control' })) as [Member, Member];
  introduce([a, b]);
  await connectAll([a, b]);
  for (const [from, to] of [
    [a, b],
    [b, a],
  ] as const) {
    const request = {
      peerId: to.host.peerId,
      addresses: to.host.addresses,
      body: bytesOf('hello'),
      timeoutMs: 5000,
    };
    expect(text(await from.host.requestOnce(request))).toBe('hello to you');
  }
  expect(linkBetween(a, b, 'control').connected).toBe(true);
  expect(linkBetween(a, b, 'control').incarnation).toBe(1);
});

it('a member can send a request while its link is being dialled, on a separate connection', async () => {
  const [a, b] = (await startMembers(2, { nonMembers: new RecordingService(), purpose: 'control' })) as [
    Member,
    Member,
  ];
  const request = { peerId: b.host.peerId, addresses: b.host.addresses, body: bytesOf('hello'), timeoutMs: 5000 };
  // Send one request before the link's dial, one during it, and one after it.
  const responses = [a.host.requestOnce(request)];
  introduce([a, b]);
  responses.push(a.host.requestOnce(request), a.host.requestOnce(request));
  expect((await Promise.all(responses)).map(text)).toEqual(Array(3).fill('hello to you'));
  await linkBetween(a, b, 'control').waitUp(10_000);
  await linkBetween(a, b, 'bulk').waitUp(10_000);
  expect(a.lines.filter(({ level }) => level === 'warn')).toEqual([]);
  expect(linkBetween(a, b, 'control').incarnation).toBe(1);
});
