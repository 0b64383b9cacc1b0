/** Requests that concern many members, counted in a cluster of 300 production control components. */
import { describe, expect, test } from 'vitest';
import { localAdmin } from '../../chaos/sim/local-admin.ts';
import { ManualClock } from '../../chaos/sim/manual-clock.ts';
import { ArchipelagoError, nextTurn, pause, type VolumeId } from '../../src/base/index.ts';
import { ClusterAccess } from '../../src/cluster/cluster-access.ts';
import { Fanout } from '../../src/cluster/fanout/fanout.ts';
import { REGISTER_TIMEOUT_MS, RELAY_BYTES } from '../../src/cluster/fanout/methods.ts';
import { MAX_DIALS } from '../../src/cluster/fanout/relay.ts';
import { type AdminOptions, adminHandlers } from '../../src/node/control/handlers.ts';
import { LATEST_LEVEL, versionOf } from '../../src/registry/levels.ts';
import { RegisteredClients } from '../../src/services/nbd-clients/registered-clients.ts';
import { clusterStatus } from '../../src/services/nodes/cluster-status.ts';
import { Diagnostics } from '../../src/services/nodes/diagnostics.ts';
import type { Device, DeviceDirectory } from '../../src/volume/index.ts';
import { creation, RegistryHarness } from '../registry/harness.ts';

const NAMES = Array.from({ length: 300 }, (_, place) => `n${place}`);
const VOTERS = NAMES.slice(0, 7);
const RENEW_MS = 500;

/** Requests are made at the learner n100. */
async function newCluster() {
  const clock = new ManualClock();
  const harness = new RegistryHarness();
  const addresses = { controlAddresses: [], dataAddresses: [], version: versionOf(LATEST_LEVEL) };
  harness.do({ type: 'startNode', name: 'n0', peerId: 'peer', ...addresses });
  harness.do({ type: 'raiseLevel', level: LATEST_LEVEL });
  const { registry } = harness;
  const volume = harness.do(creation('disk'));
  harness.acquire(volume.id, 'n0');
  harness.snapshot(volume.id, 'base');
  const record = registry.node('n0')!;
  const raftStatus = { leader: 'n0' as string | null, term: 1, voters: VOTERS };
  const raft = { status: () => raftStatus, readBarrier: async () => undefined };
  const calls: { from: string; to: string; method: string }[] = [];
  const faults = { isCut: (_from: string, _to: string) => false, isStalled: (_node: string) => false };
  const expired = new Set<string>();
  const newNode = (node: string) => {
    const attached: VolumeId[] = [];
    const stats = () => attached.map((id) => ({ id, clients: 1, blocks: null }));
    const status = () => ({ lease: true, version: '0.4.0', control: 1, data: [2] });
    const links = {
      memberNames: () => NAMES,
      member: (name: string) => ({ name, peerId: name }),
      isConnected: (to: string) => (VOTERS.includes(node) || VOTERS.includes(to)) && !faults.isCut(node, to),
      async call(to: string, method: string, parameters: unknown): Promise<never> {
        calls.push({ from: node, to, method });
        if (faults.isCut(node, to)) throw new ArchipelagoError('unavailable', 'cut');
        if (faults.isStalled(to)) throw new ArchipelagoError('timeout', 'stalled');
        return nodes.get(to)!.methods[method]!(parameters as never) as never;
      },
    };
    const fanout: Fanout = new Fanout({
      node,
      clock,
      renewMs: RENEW_MS,
      registry: { node: (name) => (expired.has(name) ? { ...record, alive: false } : record) },
      raft: () => raft,
      links: () => links,
      status,
      attachments: async () => clients.attachments(),
    });
    const attach = async (name: string) => attached.push(registry.byName(name)!.id) as unknown as Device;
    const clients = new RegisteredClients({
      directory: { attach } as DeviceDirectory,
      stats,
      livenessEpoch: () => record.livenessEpoch,
      clientLimit: 100,
      register: (attachments) => fanout.reports.register(attachments),
      clock,
    });
    clients.begin();
    const methods: Record<string, (parameters: never) => unknown> = {
      ...fanout.methods,
      stats,
      status,
      clients: () => attached.map(() => 'unix'),
      storedBlocks: () => [],
      jobs: () => [],
      measure: () => ({ wallMs: clock.wallMs() + (node === 'n200' ? 5000 : 0) }),
      settle: () => undefined,
    };
    const heartbeat = () => fanout.reports.addTo({ node, livenessEpoch: record.livenessEpoch });
    return { fanout, clients, methods, links, heartbeat };
  };
  const nodes: Map<string, ReturnType<typeof newNode>> = new Map(NAMES.map((name) => [name, newNode(name)]));
  const beat = async () => {
    const { reports } = nodes.get(raftStatus.leader!)!.fanout;
    for (const [name, node] of nodes)
      if (name !== raftStatus.leader && !faults.isCut(name, raftStatus.leader!))
        reports.receive(node.heartbeat().report);
    await nextTurn();
  };
  await beat();
  await beat();
  const { links, fanout } = nodes.get('n100')!;
  const propose = async (command: Uint8Array) => registry.apply(command, 1, 1).result;
  const options = { node: 'n100', clock, registry, links, fanout, livenessEpoch: () => null };
  const access = new ClusterAccess({ ...options, raft: { ...raft, propose } });
  const config = { objects: null, nbd: {}, store: { kind: 'file' } };
  const { request } = localAdmin(adminHandlers(access, { config, raft, links } as unknown as AdminOptions));
  return {
    ...{ clock, nodes, raftStatus, faults, expired, calls, beat, access, request, registry },
    attach: (node: string) => nodes.get(node)!.clients.attach('base'),
    called: () => [...new Set(calls.splice(0).map(({ to }) => to))].sort(),
    dialled: () => calls.filter(({ from, to }) => from !== to && !VOTERS.includes(from) && !VOTERS.includes(to)),
    remove: () => request('removeVolume', { name: 'base' }),
    down: async () =>
      (await clusterStatus(access, { config, raft, links } as never)).nodes
        .filter(({ up }) => !up)
        .map(({ name }) => name),
  };
}

describe('client counts and in-use checks', () => {
  test('a listing, info, label and removal call only the nodes that matter', async () => {
    const { request, attach, called, remove, dialled } = await newCluster();
    await attach('n200');
    expect((await request('listVolumes')).map(({ name, clients }) => [name, clients])).toEqual([
      ['base', 1],
      ['disk', 0],
    ]);
    expect((await request('volumeInfo', { name: 'base' })).attached).toEqual([{ node: 'n200', address: 'unix' }]);
    await request('labelVolume', { name: 'base', body: { a: 'b' } });
    await expect(remove()).rejects.toMatchObject({ code: 'in-use' });
    expect(dialled()).toEqual([]);
    expect(called()).toEqual(['n0', 'n1', 'n100', 'n200']);
  });

  test('a delayed heartbeat does not hide a newer client', async () => {
    const { nodes, attach, remove } = await newCluster();
    const { report } = nodes.get('n200')!.heartbeat();
    await attach('n200');
    nodes.get('n0')!.fanout.reports.receive(report);
    await expect(remove()).rejects.toMatchObject({ code: 'in-use' });
  });

  test('a leader does not use the reports of its earlier term', async () => {
    const { raftStatus, attach, beat, remove } = await newCluster();
    Object.assign(raftStatus, { leader: 'n1', term: 2 });
    await beat();
    await attach('n200');
    Object.assign(raftStatus, { leader: 'n0', term: 3 });
    await expect(remove()).rejects.toMatchObject({ code: 'in-use' });
  });

  test('a client of a node that is cut off from the leader and the first relay is served and counted', async () => {
    const { faults, attach, remove } = await newCluster();
    faults.isCut = (from, to) =>
      [from, to].includes('n200') && [from, to].some((node) => node === 'n0' || node === 'n1');
    await attach('n200');
    await expect(remove()).rejects.toMatchObject({ code: 'in-use' });
  });

  test('a report has expired by the time that an unconfirmed client is served', async () => {
    const { clock, nodes, attach, remove } = await newCluster();
    nodes.get('n0')!.methods.report = () => new Promise(() => undefined);
    const attaching = attach('n200');
    expect(await Promise.race([attaching, nextTurn().then(() => 'waits')])).toBe('waits');
    clock.advance(REGISTER_TIMEOUT_MS);
    await attaching;
    await expect(remove()).rejects.toMatchObject({ code: 'in-use' });
  });

  test('a removal waits for a slow node that has reported a client', async () => {
    const { clock, faults, attach, remove } = await newCluster();
    await attach('n200');
    faults.isStalled = (node) => node === 'n200';
    const refused = expect(remove()).rejects.toMatchObject({ code: 'in-use' });
    await nextTurn();
    faults.isStalled = () => false;
    clock.advance(100);
    await refused;
  });

  test('the report of a stopping node has the clients that it has disconnected', async () => {
    const { nodes, beat, registry } = await newCluster();
    const ids = [registry.byName('disk')!.id];
    const { fanout, clients } = nodes.get('n200')!;
    fanout.reports.beginStop({ ...clients.attachments()!, ids });
    await beat();
    const reported = await nodes.get('n100')!.fanout.reportedClients(ids);
    expect([reported.get('n200'), reported.get('n201')]).toEqual([ids, []]);
  });
});

describe('the cluster status', () => {
  test('calls only the voters, and the learners without a report', async () => {
    const { faults, down, called } = await newCluster();
    expect(await down()).toEqual([]);
    expect(called()).toEqual([...VOTERS, 'n100'].sort());
    faults.isCut = (from, to) => from === 'n200' || to === 'n200';
    expect(await down()).toEqual(['n200']);
  });

  test('shows reachable nodes as up without a leader', async () => {
    const { raftStatus, faults, down, dialled } = await newCluster();
    raftStatus.leader = null;
    const dead = VOTERS.slice(0, 4);
    faults.isCut = (_, to) => dead.includes(to);
    expect(await down()).toEqual(dead);
    expect(dialled()).toEqual([]);
  });
});

describe('a request to all members', () => {
  test('reaches each once, over standing links, although a relay is stalled', async () => {
    const { access, faults, calls, dialled } = await newCluster();
    faults.isStalled = (node) => node === 'n1';
    await access.settle();
    expect(calls.flatMap(({ to, method }) => (method === 'settle' ? to : [])).sort()).toEqual(NAMES.toSorted());
    expect(dialled()).toEqual([]);
  });

  test('dials few members if no voter responds', async () => {
    const { request, faults, dialled } = await newCluster();
    faults.isCut = (_, to) => VOTERS.includes(to);
    expect((await request('listJobs')).missing).toHaveLength(NAMES.length - MAX_DIALS - 1);
    expect(dialled()).toHaveLength(MAX_DIALS);
  });

  test('names the reason why no voter relays', async () => {
    const { access, faults } = await newCluster();
    faults.isStalled = (node) => VOTERS.includes(node);
    const outcomes = await access.atNodes(NAMES, 'settle', () => ({}));
    expect(outcomes.at(-1)).toMatchObject({ error: { message: 'no voter relays requests to node n299: stalled' } });
  });

  test('reaches a new member that is missing from the registry of the first relay', async () => {
    const { access, nodes } = await newCluster();
    nodes.get('n1')!.links.call = () => Promise.reject(new ArchipelagoError('not-found', 'there is no such node'));
    expect(await access.tryNodes(['n200'], 'jobs', () => ({ limit: 1 }))).toEqual([[]]);
  });

  test('returns results that exceed one response of the relay', async () => {
    const { access, nodes, calls } = await newCluster();
    const called = NAMES.slice(10, 15);
    for (const name of called) nodes.get(name)!.methods.clients = () => [name, 'x'.repeat(0.4 * RELAY_BYTES)];
    const lists = await access.tryNodes(called, 'clients', () => ({ id: 1 as VolumeId, name: '' }));
    expect(lists.map((list) => list?.[0])).toEqual(called);
    expect(calls.filter(({ method }) => method === 'relay')).toHaveLength(3);
  });

  test('measures the clock of each node through the relay, while another node is slow', async () => {
    const { clock, nodes, registry } = await newCluster();
    nodes.get('n201')!.methods.measure = () => pause(clock, 800).then(() => ({ wallMs: clock.wallMs() - 400 }));
    const { links, fanout } = nodes.get('n100')!;
    const viewing = new Diagnostics({
      workers: { status: () => null },
      config: { name: 'n100', gc: {}, http: { listen: null }, objects: null } as never,
      registry,
      links: () => links,
      relay: fanout.relay,
      dataPid: () => null,
      clock,
    }).view();
    await nextTurn();
    clock.advance(800);
    const measured = (await viewing).nodes;
    expect(measured).toHaveLength(NAMES.length);
    expect(measured.filter(({ clockOffsetMs }) => clockOffsetMs !== 0)).toMatchObject([
      { name: 'n200', clockOffsetMs: 5000 },
    ]);
  });

  test('a relay refuses a method that is not idempotent', async () => {
    const { nodes } = await newCluster();
    const request = { method: 'removeNode' as never, calls: [], timeoutMs: 1 };
    await expect(nodes.get('n1')!.fanout.relay.serve(request)).rejects.toMatchObject({ code: 'invalid-argument' });
  });
});
