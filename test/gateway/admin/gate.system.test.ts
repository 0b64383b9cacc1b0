/** Revocation while a node lags or has no quorum, the audit log, and the limits for each caller. */
import { once } from 'node:events';
import { Agent, get, type IncomingMessage } from 'node:http';
import { connect } from 'node:net';
import { text } from 'node:stream/consumers';
import { describe, expect, it, onTestFinished } from 'vitest';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import type { Role } from '../../../src/api/roles.ts';
import { AuditLog } from '../../../src/gateway/admin/audit-log.ts';
import { COMMAND_LIMITS } from '../../../src/gateway/admin/command-queue.ts';
import { RequestSlots } from '../../../src/gateway/admin/request-slots.ts';
import { generateToken } from '../../../src/gateway/admin/token-format.ts';
import { encodeCommand } from '../../../src/registry/codec.ts';
import { LATEST_LEVEL } from '../../../src/registry/index.ts';
import { adminGate } from '../../../src/services/tokens/gate.ts';
import { RegistryHarness } from '../../registry/harness.ts';
import { longOnly } from '../../support/long-only.ts';
import { memoryLog } from '../../support/memory-log.ts';
import { waitFor } from '../../support/wait.ts';
import { ask, serve } from './serve.ts';

/** A node whose registry applies the `lagging` changes only when a read barrier succeeds. */
async function startNode(unapplied: Uint8Array[] = []) {
  const clock = new ManualClock();
  const { log, lines } = memoryLog();
  const harness = new RegistryHarness();
  harness.do({ type: 'raiseLevel', level: LATEST_LEVEL });
  const raft = { lagging: [] as (() => unknown)[], leader: 'n2' as string | null, hasQuorum: true, barriers: 0 };
  const audit = new AuditLog({ node: 'n1', clock, log });
  const gate = adminGate({
    node: 'n1',
    tokenFile: null,
    isUnprotected: false,
    registry: harness.registry,
    raft: {
      status: () => ({ leader: raft.leader, voters: ['n1', 'n2', 'n3'] }),
      unappliedCommands: () => unapplied,
      async readBarrier() {
        raft.barriers++;
        if (!raft.hasQuorum) await new Promise(() => undefined);
        for (const change of raft.lagging.splice(0)) change();
      },
    },
    links: { isConnected: () => raft.hasQuorum },
    audit,
    clock,
    log,
  });
  const served = await serve({ tcp: { host: '127.0.0.1', port: 0 }, gate, clock, log });
  onTestFinished(served.stop);
  const url = served.server.url!;
  const prepare = (name: string, role: Role, expiresAtMs: number | null = null, generated = generateToken()) => {
    const { token, tokenId, secretHash } = generated;
    const authorization = `Bearer ${token}`;
    const record = { tokenId, name, role, secretHash, createdAtMs: 0, expiresAtMs };
    return {
      token,
      headers: { authorization },
      create: () => harness.do({ type: 'createToken', token: record }),
      revoke: () => harness.do({ type: 'removeToken', tokenId }),
      ask: (method: string, path: string, body?: unknown) => ask(url, method, path, body, { authorization }),
      /** Returns the start of a raw request. */
      head: (line: string) => `${line} HTTP/1.1\r\nHost: node\r\nAuthorization: ${authorization}\r\n`,
    };
  };
  const caller = (...fields: Parameters<typeof prepare>) => {
    const prepared = prepare(...fields);
    prepared.create();
    return prepared;
  };
  const open = () => connect(Number(new URL(url).port), '127.0.0.1');
  return { ...served, url, clock, lines, harness, raft, audit, prepare, caller, open };
}

const DISK = { name: 'disk', size: 512 };
const jsonBody = (json: string) => `Content-Type: application/json\r\nContent-Length: ${json.length}\r\n\r\n${json}`;

describe('a node that lags', () => {
  it('accepts a new token, and refuses a revoked one', async () => {
    const { raft, prepare } = await startNode();
    const anna = prepare('anna', 'reader');
    raft.lagging.push(anna.create);
    expect((await anna.ask('GET', '/metrics')).status).toBe(200);
    // An election is no reason to skip the barrier.
    raft.leader = null;
    raft.lagging.push(anna.revoke);
    expect(await anna.ask('GET', '/metrics')).toMatchObject({ status: 403, headers: { 'www-authenticate': 'Bearer' } });
  });

  it('withholds the result of a read if the handler has caught up with a revocation', async () => {
    const { admin, caller } = await startNode();
    const anna = caller('anna', 'reader');
    admin.listVolumes = async () => {
      anna.revoke();
      return [];
    };
    expect((await anna.ask('GET', '/v1/volumes')).status).toBe(403);
  });
});

describe('a node without a quorum', () => {
  it('refuses a token that its log revokes after a crash, until a leader has discarded that entry', async () => {
    const generated = generateToken();
    const { raft, caller } = await startNode([encodeCommand({ type: 'removeToken', tokenId: generated.tokenId })]);
    const anna = caller('anna', 'reader', null, generated);
    Object.assign(raft, { hasQuorum: false, leader: null });
    expect((await anna.ask('GET', '/metrics')).status).toBe(403);
    expect((await caller('prometheus', 'reader').ask('GET', '/metrics')).status).toBe(200);
    raft.hasQuorum = true;
    expect((await anna.ask('GET', '/metrics')).status).toBe(200);
  });

  it('serves the status and metrics at once, and after half a second while it still has a leader', async () => {
    const { raft, clock, caller } = await startNode();
    const anna = caller('anna', 'reader');
    Object.assign(raft, { hasQuorum: false, leader: null });
    for (const path of ['/v1/cluster', '/metrics']) expect((await anna.ask('GET', path)).status).toBe(200);
    raft.leader = 'n2';
    const status = anna.ask('GET', '/v1/cluster');
    await waitFor(() => expect(raft.barriers).toBe(1));
    clock.advance(500);
    expect((await status).status).toBe(200);
  });

  it.each([
    ['POST', '/v1/volumes'],
    ['GET', '/v1/cluster/backup'],
    ['GET', '/v1/audit'],
  ])('refuses %s %s, because the token may have been revoked', async (method, path) => {
    const { raft, clock, admin, caller } = await startNode();
    Object.assign(raft, { hasQuorum: false, leader: null });
    const response = caller('anna', 'admin').ask(method, path, method === 'POST' ? DISK : undefined);
    await waitFor(() => expect(raft.barriers).toBe(1));
    clock.advance(5000);
    const { status, headers } = await response;
    expect([status, headers['www-authenticate'], admin.calls]).toEqual([503, undefined, []]);
  });
});

describe('the end of a token', () => {
  it.each(['revocation', 'expiry'])('by %s ends its import', async (how) => {
    const { clock, admin, caller, open } = await startNode();
    const anna = caller('anna', 'operator', 10_000);
    const socket = open();
    socket.write(anna.head('POST /v1/imports') + jsonBody(JSON.stringify(DISK)));
    await once(socket, 'data');
    clock.advance(9000);
    expect((await anna.ask('GET', '/v1/node')).status).toBe(200);
    expect(admin.contexts[0]?.signal.aborted).toBe(false);
    if (how === 'revocation') anna.revoke();
    clock.advance(how === 'revocation' ? 500 : 1000);
    await once(socket.resume(), 'close');
    await waitFor(() => expect(admin.volumes.size).toBe(0));
  });

  it('refuses a request whose body arrives later', async () => {
    const { raft, admin, caller, open } = await startNode();
    const anna = caller('anna', 'operator');
    const socket = open();
    socket.write(anna.head('POST /v1/volumes') + jsonBody(JSON.stringify(DISK)).slice(0, -1));
    await waitFor(() => expect(raft.barriers).toBe(1));
    anna.revoke();
    socket.write('}');
    expect(await text(socket)).toMatch(/^HTTP\/1.1 403/);
    expect(admin.calls).toEqual([]);
  });
});

describe('the audit log', () => {
  it('names the caller, its address, the request and the volume behind an id, even after its removal', async () => {
    const { admin, harness, audit, lines, caller } = await startNode();
    const { id, epoch } = harness.create('database');
    const path = `/v1/volumes/id:${id}`;
    const refused = await caller('prometheus', 'reader').ask('DELETE', path);
    admin.removeVolume = async () => {
      harness.do({ type: 'remove', id, epoch });
      return null;
    };
    const removed = await caller('anna', 'operator').ask('DELETE', path);
    await waitFor(() => expect(lines).toHaveLength(2));
    const common = { from: expect.stringMatching(/^127\.0\.0\.1:\d+$/), operation: 'removeVolume', target: 'database' };
    const change = { ...common, caller: 'anna', status: 200, requestId: removed.headers['x-request-id'] };
    const refusal = { ...common, caller: 'prometheus', status: 403, requestId: refused.headers['x-request-id'] };
    expect(lines).toMatchObject([
      { level: 'warn', fields: { ...refusal, callerRole: 'reader', method: 'DELETE' } },
      { level: 'info', fields: { ...change, callerRole: 'operator', url: path, answered: true } },
    ]);
    const origin = { node: 'n1', time: new Date(0).toISOString() };
    expect(audit.recent(10).entries).toEqual([
      { ...change, ...origin, kind: 'change', role: 'operator' },
      { ...refusal, ...origin, kind: 'refusal', role: 'reader' },
    ]);
  });

  it('shows no token, wherever a client has put it, and neither does an error', async () => {
    const { url, audit, lines, caller } = await startNode();
    const { token, ask: asAdmin } = caller('anna', 'admin');
    const answers = [
      await asAdmin('DELETE', `/v1/tokens/${token}`),
      await asAdmin('DELETE', `/v1/volumes/${token}`),
      await asAdmin('POST', `/unknown?token=${token}`),
      await asAdmin('POST', '/v1/volumes', { [token]: token }),
      await ask(url, 'DELETE', `/v1/volumes/${token}?token=${token}`),
      await ask(url, 'GET', '/v1/volumes', undefined, { authorization: token }),
    ];
    await waitFor(() => expect(lines).toHaveLength(answers.length));
    expect(JSON.stringify([answers, lines, audit.recent(10)])).not.toContain(token.slice(-64, -50));
  });

  it('records each pipelined change that runs, and one whose client has disconnected', async () => {
    const { admin, audit, caller, open } = await startNode();
    const anna = caller('anna', 'operator');
    const create = (name: string) => anna.head('POST /v1/volumes') + jsonBody(JSON.stringify({ ...DISK, name }));
    const { createVolume } = admin;
    admin.createVolume = (input) => (input.body.name === 'b' ? new Promise(() => undefined) : createVolume(input));
    const socket = open();
    socket.write(create('a') + create('b') + create('c'));
    await waitFor(() => expect(admin.calls.length).toBeGreaterThan(1));
    socket.destroy();
    await waitFor(() => expect(audit.recent(10).entries.length).toBeGreaterThan(1));
    expect(audit.recent(10).entries).toMatchObject([
      { kind: 'change', target: 'b', status: null },
      { kind: 'change', target: 'a', status: 201 },
    ]);
    expect([...admin.volumes.keys()]).toEqual(['a']);
  });

  longOnly(it)(
    'limits a flood of refusals, counts the rest, and keeps the changes and the refusals of others',
    async () => {
      const { url, clock, audit, lines, caller } = await startNode();
      const [anna, prometheus] = [caller('anna', 'operator'), caller('prometheus', 'reader')];
      for (let count = 0; count < 70; count++) {
        await ask(url, 'GET', '/metrics');
        await anna.ask('POST', '/v1/volumes', DISK);
      }
      await anna.ask('DELETE', '/v1/volumes/disk');
      await prometheus.ask('GET', '/v1/tokens');
      await waitFor(() => expect(lines).toHaveLength(2 + 60 + 60 + 1));
      clock.advance(5000);
      const sources = [
        { source: '127.0.0.1', count: 10 },
        { source: 'anna', count: 9 },
      ];
      expect(lines.at(-1)?.fields).toEqual({ suppressed: 19, sources });
      expect(audit.recent(2)).toMatchObject({
        suppressed: 19,
        entries: [{ operation: 'removeVolume' }, { operation: 'createVolume' }, { caller: 'prometheus' }, {}],
      });
      await ask(url, 'GET', '/metrics');
      await waitFor(() => expect(lines.at(-1)?.fields).toMatchObject({ refusals: 71 }));
    },
  );

  it('keeps the changes through a flood of sign-ins', async () => {
    const { audit, caller } = await startNode();
    const anna = caller('anna', 'operator');
    await anna.ask('POST', '/v1/volumes', DISK);
    for (let count = 0; count < 61; count++) await anna.ask('POST', '/v1/sessions');
    const entries = [{ operation: 'createVolume' }, { operation: 'POST /v1/sessions', caller: 'anna', status: 201 }];
    await waitFor(() => expect(audit.recent(1)).toMatchObject({ entries, suppressed: 1 }));
  });

  it('stays bounded if the flood has many addresses', () => {
    const clock = new ManualClock();
    const { log, lines } = memoryLog();
    const audit = new AuditLog({ node: 'n1', clock, log });
    const entry = { caller: null, role: null, from: '', operation: '', target: null, status: 403, requestId: '' };
    const line = { level: 'warn', message: '', fields: {} } as const;
    audit.record({ ...line, entry: { ...entry, kind: 'change' }, source: null });
    for (let second = 0; second < 100; second++, clock.advance(1000)) {
      for (let count = 0; count < 100; count++)
        audit.record({ ...line, entry: { ...entry, kind: 'refusal' }, source: `${second}.${count}` });
    }
    const { entries, suppressed } = audit.recent(Number.POSITIVE_INFINITY);
    expect(lines.length).toBeLessThan(1 + 600 + 5 * 100 + 100 / 5);
    expect([entries.length, entries[0]?.kind, suppressed]).toEqual([1001, 'change', 10_000 - 600 - 5 * 99]);
  });
});

describe('concurrent requests', () => {
  longOnly(it)('of one token wait beyond 64, and leave a connection for the admin', async () => {
    const { url, admin, caller } = await startNode();
    const { headers } = caller('greedy', 'reader');
    const blocked = Promise.withResolvers<{ total: number }>();
    Object.assign(admin, { countVolumes: () => blocked.promise });
    const agent = new Agent({ keepAlive: true });
    onTestFinished(() => agent.destroy());
    const outcomes = { served: 0, evicted: 0 };
    const served = (response: IncomingMessage) => (outcomes.served += Number(response.resume().statusCode === 200));
    const send = () => get(`${url}/v1/volume-count`, { agent, headers }, served).on('error', () => outcomes.evicted++);
    for (let count = 0; count < 200; count++) send();
    await waitFor(() => expect(admin.calls).toHaveLength(64));
    for (let count = 0; count < 60; count++) send();
    await waitFor(() => expect(outcomes.evicted).toBe(4));
    expect(admin.calls).toHaveLength(64);
    const root = caller('root', 'admin');
    expect((await root.ask('GET', '/v1/node')).status).toBe(200);
    blocked.resolve({ total: 0 });
    await waitFor(() => expect(outcomes).toEqual({ served: 255, evicted: 5 }));
    // Idle connections are not exempt from eviction either.
    for (let count = 0; count < 256; count++) send();
    await waitFor(() => expect(outcomes.served).toBe(255 + 256));
    expect((await root.ask('GET', '/v1/node')).status).toBe(200);
  });

  it('of the token file are not limited', async () => {
    const { admin, server, stop } = await serve({ tcp: { host: '127.0.0.1', port: 0, token: 'secret' } });
    onTestFinished(stop);
    const blocked = Promise.withResolvers<{ total: number }>();
    Object.assign(admin, { countVolumes: () => blocked.promise });
    const list = () => ask(server.url!, 'GET', '/v1/volume-count', undefined, { authorization: 'Bearer secret' });
    const lists = Promise.all(Array.from({ length: 70 }, list));
    await waitFor(() => expect(admin.calls).toHaveLength(70));
    blocked.resolve({ total: 0 });
    await lists;
  });

  it('of all other roles leave slots for admins, and a client that has left or waited too long gets none', async () => {
    const clock = new ManualClock();
    const slots = new RequestSlots(clock);
    const acquire = (name: string, role: Role, end = new AbortController()) =>
      slots.acquire({ name, role }, end.signal);
    const [first, impatient] = [new AbortController(), new AbortController()];
    await acquire('first', 'reader', first);
    for (let count = 1; count < 192; count++) await acquire(`reader${count % 4}`, 'reader');
    const waiting = [acquire('a', 'operator', impatient), acquire('b', 'operator'), acquire('c', 'operator')];
    await acquire('root', 'admin');
    impatient.abort();
    first.abort();
    clock.advance(10_000);
    const refused = { reason: { code: 'unavailable' } };
    expect(await Promise.allSettled(waiting)).toMatchObject([refused, { status: 'fulfilled' }, refused]);
  });

  it('of one token wait as long as their queue advances', async () => {
    const clock = new ManualClock();
    const slots = new RequestSlots(clock);
    const ends = Array.from({ length: 67 }, () => new AbortController());
    const requests = ends.map(({ signal }) => slots.acquire({ name: 'script', role: 'operator' }, signal));
    for (const end of ends.slice(0, 3)) {
      clock.advance(9000);
      end.abort();
    }
    expect(await Promise.all(requests)).toHaveLength(67);
  });

  it('for volumes are queued, and do not start if their token was revoked meanwhile', async () => {
    const { admin, caller, clock } = await startNode();
    const anna = caller('anna', 'reader');
    const blocked = Promise.withResolvers<[]>();
    admin.listVolumes = () => blocked.promise;
    const lists = Array.from({ length: COMMAND_LIMITS.slots + 1 }, () => anna.ask('GET', '/v1/volumes'));
    await waitFor(() => expect(admin.calls).toHaveLength(COMMAND_LIMITS.slots));
    expect((await anna.ask('GET', '/v1/node')).status).toBe(200);
    anna.revoke();
    clock.advance(COMMAND_LIMITS.slotMs);
    expect((await Promise.race(lists)).status).toBe(403);
    blocked.resolve([]);
    await Promise.all(lists);
  });
});
