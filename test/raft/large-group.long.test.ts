/** A group whose learners are served in batches: what the leader sends, and that no learner waits for a batch. */
import { afterEach, expect, it } from 'vitest';
import { decodeFrame } from '../../src/raft/wire.ts';
import { Cluster } from './support/cluster.ts';
import { Registers } from './support/register.ts';

const VOTERS = ['a', 'b', 'c'];
const LEARNERS = ['l1', 'l2', 'l3', 'l4', 'l5', 'l6'];
/** Long ticks, so that a wait for a batch is evident. */
const TICK_MS = 1_000;

let cluster: Cluster;
afterEach(() => cluster.stop());

async function start(keepEntries = 1_000): Promise<string> {
  const overrides = {
    tickMs: TICK_MS,
    heartbeatTicks: 1,
    electionTicks: 4,
    keepEntries,
    core: { maxEagerLearners: 2 },
  };
  cluster = await Cluster.start(VOTERS, { overrides });
  const leader = await cluster.leader();
  await cluster.append(leader, 'key', 'first');
  for (const id of LEARNERS) await cluster.open(id, { bootstrap: [] });
  cluster.node(leader).changeMembers({ voters: VOTERS, learners: LEARNERS });
  await cluster.pass(5 * TICK_MS);
  return leader;
}

function countFramesTo(id: string): { frames: number } {
  const count = { frames: 0 };
  cluster.allow = (_from, to) => {
    if (to === id) count.frames++;
    return true;
  };
  return count;
}

const isCurrent = (id: string, leader: string) =>
  cluster.node(id).status().appliedIndex === cluster.node(leader).status().commitIndex;

it('sends a learner neither read rounds nor single commits, and few heartbeats', async () => {
  const leader = await start();
  const count = countFramesTo('l1');
  for (let round = 0; round < 20; round++) {
    await cluster.append(leader, 'key', 'x');
    await cluster.settle(cluster.node(leader).readBarrier());
  }
  await cluster.pass(8 * TICK_MS);
  expect(count.frames).toBeLessThanOrEqual(4);
  expect(isCurrent('l1', leader)).toBe(true);
  expect(cluster.node('l1').status().leader).toBe(leader);
});

it("serves a learner's proposals and barriers, and an expedited learner, out of turn", async () => {
  const leader = await start();
  const startMs = cluster.clock.nowMs();
  for (let round = 0; round < 3; round++) {
    await cluster.append('l1', 'key', 'x');
    await cluster.settle(cluster.node('l2').readBarrier());
    expect(isCurrent('l2', leader)).toBe(true);
    cluster.node(leader).expedite('l3');
    await cluster.until(() => isCurrent('l3', leader), 'l3 has applied the entry');
  }
  expect(cluster.clock.nowMs() - startMs).toBeLessThan(TICK_MS);
});

it('confirms the concurrent barriers and commits the concurrent proposals of all learners', async () => {
  await start();
  const startMs = cluster.clock.nowMs();
  const command = Registers.command({ key: 'key', append: 'x' });
  const calls = LEARNERS.flatMap((id) => [cluster.node(id).readBarrier(), cluster.node(id).propose(command)]);
  await cluster.settle(Promise.all(calls));
  expect(cluster.clock.nowMs() - startMs).toBeLessThan(TICK_MS);
});

it('sends a lost batch again', async () => {
  const leader = await start();
  cluster.allow = (_from, to) => to !== 'l1';
  await cluster.append(leader, 'key', 'x');
  await cluster.until(() => isCurrent('l2', leader), 'the round has ended');
  cluster.allow = () => true;
  await cluster.until(() => isCurrent('l1', leader), 'l1 has caught up');
});

it('sends at most four snapshots at a time, and in the end one to each learner', async () => {
  const leader = await start(4);
  cluster.partition(VOTERS, LEARNERS);
  for (let round = 0; round < 20; round++) await cluster.append(leader, 'key', 'x');
  const receivers = new Set<string>();
  cluster.allow = (_from, to, frame) => {
    const isChunk = 'chunk' in decodeFrame(frame);
    if (isChunk) receivers.add(to);
    return !isChunk;
  };
  cluster.heal();
  await cluster.pass(10 * TICK_MS);
  expect(receivers.size).toBe(4);
  cluster.allow = () => true;
  await cluster.until(() => LEARNERS.every((id) => isCurrent(id, leader)), 'all learners have caught up');
});
