/** How a leader responds to heartbeats while it may be losing leadership. */
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { type LivenessEpoch, nextTurn, silentLog } from '../../../src/base/index.ts';
import { NodeLeases } from '../../../src/cluster/leases/leases.ts';
import type { RaftNode } from '../../../src/raft/index.ts';
import { decodeFrame } from '../../../src/raft/wire.ts';
import { Cluster } from '../../raft/support/cluster.ts';
import { RegistryHarness } from '../../registry/harness.ts';

const NODES = ['a', 'b', 'c'];
/** Longer than an election among the other nodes. */
const TIMING = { leaseMs: 30_000, driftMs: 1_000 };

let cluster: Cluster;
let leader: string;
let leases: NodeLeases;
let livenessEpoch: LivenessEpoch;

beforeEach(async () => {
  cluster = await Cluster.start(NODES);
  leader = await cluster.leader();
  const story = new RegistryHarness();
  livenessEpoch = story.startNode('far');
  leases = new NodeLeases({
    node: leader,
    timing: TIMING,
    renewMs: 1_000,
    clock: cluster.clock,
    log: silentLog,
    raft: cluster.node(leader),
    registry: story.registry,
    send: () => Promise.resolve(null),
    pingData: () => Promise.resolve(),
    isDataStopped: () => false,
    onDeadline: () => undefined,
  });
});

afterEach(async () => {
  leases.stop();
  await cluster.stop();
});

const renew = () => leases.renew({ node: 'far', livenessEpoch });

/** The other nodes elect a leader while the old one runs its read barrier. */
async function replaceLeader(): Promise<void> {
  const others = NODES.filter((id) => id !== leader);
  cluster.partition([leader], others);
  await cluster.leader(others);
}

it('renews the lease of a node that reaches it', async () => {
  expect(await cluster.settle(renew())).toMatchObject({ livenessEpoch, leaseMs: TIMING.leaseMs });
});

// Counterexample: a node reaches only the old leader, whose read barrier the new leader serves. The new leader has had
// no heartbeat from the node, and fails its volumes over.
it('renews no lease if another node leads when the read barrier completes', async () => {
  await cluster.settle(renew());
  const refused = expect(cluster.settle(renew())).rejects.toMatchObject({
    code: 'unavailable',
    message: expect.stringContaining('does not lead'),
  });
  await replaceLeader();
  cluster.heal();
  await refused;
});

it('renews no lease for a past term, even if it leads again', async () => {
  cluster.allow = (_from, _to, frame) => {
    const decoded = decodeFrame(frame);
    return !('raft' in decoded && decoded.raft.type === 'readIndex');
  };
  const refused = expect(cluster.settle(renew())).rejects.toMatchObject({
    code: 'unavailable',
    message: expect.stringContaining('does not lead'),
  });
  await replaceLeader();
  cluster.heal();
  const { term } = cluster.node(await cluster.leader()).status();
  cluster.node(leader).transferLeadership(leader);
  await cluster.until(() => cluster.leaders().includes(leader), 'the first leader leads again');
  expect(cluster.node(leader).status().term).toBeGreaterThan(term);
  await refused;
});

it.each([
  ['stands still', true, 0.5],
  ['is busy', false, 5],
])('a node whose data process %s renews its lease for the allowed time', async (_, isStopped, most) => {
  const clock = new ManualClock();
  const heartbeats: number[] = [];
  const node = new NodeLeases({
    node: 'far',
    timing: TIMING,
    renewMs: 1_000,
    clock,
    log: silentLog,
    raft: { status: () => ({ leader: 'other', role: 'follower', term: 1, appliedIndex: 0 }) } as unknown as RaftNode,
    registry: new RegistryHarness().registry,
    send: async () => {
      heartbeats.push(clock.nowMs());
      return null;
    },
    // The data process responds only once.
    pingData: () => (clock.nowMs() === 0 ? Promise.resolve() : new Promise(() => undefined)),
    isDataStopped: () => isStopped,
    onDeadline: () => undefined,
  });
  node.begin(livenessEpoch);
  for (let second = 0; second < 200; second++) {
    await nextTurn();
    clock.advance(1_000);
  }
  node.stop();
  expect(heartbeats.at(-1)).toBe(most * TIMING.leaseMs);
});

it('proposes no expiry while its quorum round is stalled', async () => {
  const clock = new ManualClock();
  const story = new RegistryHarness();
  const heartbeat = { node: 'far', livenessEpoch: story.startNode('far') };
  const round = Promise.withResolvers<void>();
  const propose = vi.fn(() => new Promise(() => undefined));
  const status = () => ({ leader, role: 'leader', term: 1, appliedIndex: 0 });
  const raft = { status, propose, readBarrier: () => round.promise, expedite: () => undefined } as unknown as RaftNode;
  const isolated = new NodeLeases({ ...leases['options'], clock, raft, registry: story.registry });
  const renewal = isolated.renew(heartbeat);
  clock.advance(3 * TIMING.leaseMs);
  expect(propose).not.toHaveBeenCalled();
  round.resolve();
  await renewal;
  clock.advance(TIMING.driftMs);
  expect(propose).toHaveBeenCalledOnce();
});

// The leader sends no heartbeat, with which other nodes record that the last client of a volume has left.
it('reports each renewal of its own lease', async () => {
  const [clock, onLocalHeartbeat] = [new ManualClock(), vi.fn()];
  const own = new NodeLeases({ ...leases['options'], clock, onLocalHeartbeat });
  own.begin(livenessEpoch);
  await nextTurn();
  onLocalHeartbeat.mockClear();
  clock.advance(1_000);
  own.stop();
  expect(onLocalHeartbeat).toHaveBeenCalledOnce();
});
