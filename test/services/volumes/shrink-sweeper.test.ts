/** The leader finds an owner for an unfinished shrink, but never stops a guest for it. */

import { beforeEach, expect, it } from 'vitest';
import { startWorkers } from '../../../chaos/sim/workers.ts';
import { ClusterAccess } from '../../../src/cluster/cluster-access.ts';
import type { LeaderWorkers } from '../../../src/cluster/leader-workers.ts';
import { LATEST_LEVEL } from '../../../src/registry/index.ts';
import { ShrinkSweeper } from '../../../src/services/volumes/shrink-sweeper.ts';
import { settle, TestClock } from '../../objects/support.ts';
import { id, MIB, ownedDisk, type RegistryHarness } from '../../registry/harness.ts';

const DISK = id(1);
let harness: RegistryHarness;
let clock: TestClock;
let calls: string[];
let workers: LeaderWorkers;

/** The sweeper runs on node b, and node a has just shrunk the volume. */
beforeEach(() => {
  [harness, clock, calls] = [ownedDisk(), new TestClock(), []];
  for (let level = 2; level <= LATEST_LEVEL; level++) harness.do({ type: 'raiseLevel', level });
  const call = async (node: string, method: string) => {
    calls.push(`${method} at ${node}`);
    throw new Error('the node is busy');
  };
  const cluster = new ClusterAccess({ node: 'b', clock, registry: harness.registry, links: { call } } as never);
  workers = startWorkers(cluster, new ShrinkSweeper({ cluster }));
  workers.leaderChanged(true);
  harness.resize(DISK, MIB, true);
});

async function sweep(): Promise<string[]> {
  await settle();
  clock.advance(2000);
  await settle();
  return calls.splice(0);
}

const nodeA = () => ({ node: 'a', livenessEpoch: harness.lifeOf('a') });
const expire = () => harness.do({ type: 'expireNode', ...nodeA(), term: 1 });

it('retries on the leader until a released volume has an owner', async () => {
  harness.release(DISK);
  for (const _ of [1, 2]) expect(await sweep()).toEqual(['own at b']);
  workers.leaderChanged(false);
  expect(await sweep()).toEqual([]);
  workers.leaderChanged(true);
  harness.acquire(DISK, 'b');
  expect(await sweep()).toEqual([]);
});

it('takes over from a dead owner that had no client', async () => {
  expire();
  expect(await sweep()).toEqual(['own at b']);
});

it('leaves a guest to its isolated owner until it is disconnected', async () => {
  harness.do({ type: 'noteClients', ...nodeA(), attached: [DISK], detached: [] });
  await sweep();
  expire();
  expect(await sweep()).toEqual([]);
  harness.do({ type: 'disconnect', id: DISK, client: null });
  expect(await sweep()).toEqual(['own at b']);
});

it('opens a locked volume at its holder, while that is alive', async () => {
  harness.do({ type: 'lock', id: DISK, ...nodeA() });
  harness.release(DISK);
  expect(await sweep()).toEqual(['own at a']);
  expire();
  expect(await sweep()).toEqual([]);
});

it('spares a guest that attached while this node was a follower', async () => {
  workers.leaderChanged(false);
  harness.do({ type: 'noteClients', ...nodeA(), attached: [DISK], detached: [] });
  await sweep();
  workers.leaderChanged(true);
  expire();
  expect(await sweep()).toEqual([]);
});
