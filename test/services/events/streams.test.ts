/** The streams of one node: roles, feeds, limits, the loss of the quorum, and their form on the wire. */
import { describe, expect, it, onTestFinished } from 'vitest';
import { AdminClient } from '../../../src/api/client/client.ts';
import { type FollowedMessage, followEvents } from '../../../src/api/client/follow-events.ts';
import type { EventView } from '../../../src/api/events.ts';
import type { AdminHandlers } from '../../../src/api/handlers.ts';
import { type Principal, SOCKET_CLIENT } from '../../../src/api/roles.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import { eventHandlers } from '../../../src/services/events/events.ts';
import { feedIntervalTicks } from '../../../src/services/events/feed.ts';
import { EventClient } from '../../e2e/support/events.ts';
import { ask, serve } from '../../gateway/admin/serve.ts';
import { creation, hashOf } from '../../registry/harness.ts';
import { waitFor } from '../../support/wait.ts';
import { LogCluster, type LogNode } from './log-cluster.ts';

const READER: Principal = { ...SOCKET_CLIENT, name: 'viewer', role: 'reader', via: 'token' };

async function setUp() {
  const cluster = new LogCluster();
  const node = cluster.start('n1');
  onTestFinished(() => node.stop());
  await cluster.settle();
  const pass = async (seconds: number) => {
    for (let second = 0; second < seconds; second++) await cluster.settle(1000);
  };
  return { cluster, node, pass };
}

describe('a stream', () => {
  it('shows invitations to admins only, and so does the list', async () => {
    const { cluster, node } = await setUp();
    const streams = [SOCKET_CLIENT, READER, { ...READER, role: 'operator' as const }].map((who) =>
      node.follow({}, who),
    );
    const invitation = { id: 'i', secretHash: hashOf('i'), expiresAtMs: 9 };
    cluster.commit({ type: 'invite', invitation, nowMs: 0 }, creation('db'));
    node.apply();
    await cluster.settle();
    const types = streams.map(({ messages }) => messages.flatMap(({ data }) => (data as EventView)?.type ?? []));
    expect(types).toEqual([['invitation.created', 'volume.created'], ['volume.created'], ['volume.created']]);
    expect(await node.events.list({ limit: 1 }, 'reader')).toMatchObject({ more: false });
    expect(await node.events.list({ limit: 1 }, 'admin')).toMatchObject({ more: true });
  });

  it('has a comment at least every 15 s, and says when the node has no quorum', async () => {
    const { node, pass } = await setUp();
    const stream = node.follow({ after: '0' });
    await pass(30);
    expect(stream).toMatchObject({ messages: [], comments: 3 });
    node.hasQuorum = false;
    await pass(16);
    expect(await node.events.list({ limit: 1 }, 'reader')).toMatchObject({ stale: true });
    expect(await node.events.list({ limit: 1, before: '0' }, 'reader')).toMatchObject({ stale: false });
    node.hasQuorum = true;
    await pass(1);
    expect(stream.messages.map(({ name }) => name)).toEqual(['stale', 'stale', 'live']);
  });

  it('shares a feed, which is read only while a client includes it and is sent when it changes', async () => {
    const { cluster, node, pass } = await setUp();
    let [reads, value] = [0, 'a'];
    const read = async () => ++reads && value;
    node.events.streams.addFeed('jobs', { read });
    const plain = node.follow({ after: '0' });
    await pass(2);
    expect(reads).toBe(0);
    const streams = [SOCKET_CLIENT, READER].map((who) => node.follow({ after: '0', include: 'load,jobs' }, who));
    await cluster.settle();
    await pass(2);
    value = 'b';
    await pass(2);
    for (const stream of streams) stream.close();
    await pass(2);
    expect(reads).toBe(5);
    expect([plain, ...streams].map(({ messages }) => messages.map(({ data }) => data))).toEqual([
      [],
      ['a', 'b'],
      ['a', 'b'],
    ]);
  });

  it('reads a feed that calls 300 members at once, and then every five seconds', async () => {
    const { cluster, node, pass } = await setUp();
    let reads = 0;
    node.events.streams.addFeed('jobs', { read: async () => ++reads, intervalTicks: () => feedIntervalTicks(300) });
    node.follow({ after: '0', include: 'jobs' });
    await cluster.settle();
    expect(reads).toBe(1);
    await pass(10);
    expect(reads).toBe(3);
  });

  it('ends when its client stalls or its credential ends, and the others continue', async () => {
    const { cluster, node, pass } = await setUp();
    let isValid = true;
    const [slow, revoked, other] = [
      node.follow(),
      node.follow({}, { ...READER, isValid: () => isValid }),
      node.follow(),
    ];
    const failure = slow.ended.catch((error: unknown) => error);
    await cluster.settle();
    slow.isBlocked = true;
    isValid = false;
    cluster.commit(creation('db'));
    node.apply();
    await cluster.settle();
    await revoked.ended;
    await pass(30);
    expect(await failure).toMatchObject({ code: 'timeout' });
    expect([revoked, other].map(({ messages }) => messages.length)).toEqual([1, 2]);
  });

  it('is refused beyond the limit, and leaves room for admins and the admin socket', async () => {
    const { node } = await setUp();
    const streams = Array.from({ length: 96 }, () => node.follow({}, READER));
    expect(() => node.follow({}, READER)).toThrow(/has 96 event streams/);
    streams[0]!.close();
    node.follow({}, READER);
    const admin: Principal = { ...READER, role: 'admin' };
    for (let open = 96; open < 128; open++) node.follow({}, admin);
    expect(() => node.follow({}, admin)).toThrow(/has 128 event streams/);
    node.follow();
  });
});

describe('over HTTP', () => {
  async function serveEvents(node: LogNode) {
    const served = await serve({ handlers: eventHandlers(node.events) as unknown as AdminHandlers });
    let stopped: Promise<void> | undefined;
    const stop = () => (stopped ??= served.stop());
    onTestFinished(stop);
    return { socketPath: served.socketPath, stop };
  }

  it('starts with an id, prefers Last-Event-ID to the query, keeps names intact, and ends with the server', async () => {
    const { cluster, node } = await setUp();
    const { socketPath, stop } = await serveEvents(node);
    const client = await new EventClient().connect(socketPath);
    expect(client.headers).toMatchObject({
      'content-type': 'text/event-stream; charset=utf-8',
      'x-accel-buffering': 'no',
    });
    client.close();
    const names = ['\u2028data: x', '<img onerror>\u202e😀'];
    cluster.commit(...names.map((name) => creation(name)));
    node.apply();
    await client.connect(socketPath, { query: '?after=2' });
    await waitFor(() => expect(client.events.map(({ volumes }) => volumes[0]!.name)).toEqual(names));
    expect((await ask(socketPath, 'HEAD', '/v1/events')).status).toBe(200);
    for (const query of ['?include=x', '?include=', '?after=1&after=2', '/recent?limit=0'])
      expect((await ask(socketPath, 'GET', `/v1/events${query}`)).status, query).toBe(400);
    await stop();
    await waitFor(() => expect(client.isOpen).toBe(false));
  });

  it('the client of the CLI leaves a node that has no quorum, and resumes on the next', async () => {
    const { cluster, node } = await setUp();
    const other = cluster.start('n2');
    const sockets = [await serveEvents(node), await serveEvents(other)];
    const nodes = async () => sockets.map(({ socketPath }) => new AdminClient(socketPath, systemClock));
    cluster.commit(creation('one'), creation('two'));
    node.apply(1);
    other.apply();
    node.hasQuorum = false;
    const received: FollowedMessage[] = [];
    const signal = new AbortController().signal;
    for await (const message of followEvents({ nodes, after: '0', clock: systemClock, signal }))
      if (received.push(message) === 3) break;
    const texts = received.map((each) => (each.kind === 'event' ? each.event.volumes[0]!.name : each.kind));
    expect(texts.filter((text) => text !== 'interrupted')).toEqual(['one', 'two']);
  });
});
