/** Which seals the registry requests, and how the leader executes them. */

import { expect, it } from 'vitest';
import { ManualClock } from '../../chaos/sim/manual-clock.ts';
import { startWorkers } from '../../chaos/sim/workers.ts';
import { ArchipelagoError, nextTurn, silentLog } from '../../src/base/index.ts';
import { SealWorker } from '../../src/cluster/seal-worker.ts';
import { LATEST_LEVEL } from '../../src/registry/index.ts';
import type { Seal } from '../../src/volume/index.ts';
import { id, RegistryHarness } from '../registry/harness.ts';

/** Node a owns volume 1, and node b volume 2, both under epoch 1. */
function leader() {
  const harness = new RegistryHarness();
  for (const node of ['a', 'b', 'c']) harness.startNode(node);
  harness.do({ type: 'raiseLevel', level: LATEST_LEVEL });
  for (const node of ['a', 'b']) harness.acquire(harness.create(`at-${node}`).id, node);
  const clock = new ManualClock();
  const sealed: Seal[] = [];
  const failingLogs = new Set<number>();
  const sealLogs = async (seals: readonly Seal[]) => {
    if (seals.some(({ log }) => failingLogs.has(log))) throw new ArchipelagoError('io-error', 'the disk has failed');
    sealed.push(...seals);
  };
  const options = { registry: harness.registry, clock, log: silentLog, sealLogs };
  const workers = startWorkers(options, new SealWorker(options));
  workers.leaderChanged(true);
  return {
    harness,
    workers,
    failingLogs,
    disconnect: (volume: number) => harness.do({ type: 'disconnect', id: id(volume), client: null }),
    expire: (node: string) => harness.do({ type: 'expireNode', node, livenessEpoch: harness.lifeOf(node), term: 1 }),
    /** Returns the seals of the next second. */
    async nextSeals() {
      clock.advance(1000);
      await nextTurn();
      return sealed.splice(0);
    },
  };
}

it('seals an owner only after it has lost the volume, and spares its successor', async () => {
  const { harness, disconnect, expire, nextSeals } = leader();
  disconnect(1);
  expect(await nextSeals()).toEqual([{ log: 1, below: 1 }]);
  expire('a');
  expect(await nextSeals()).toEqual([{ log: 1, below: 2 }]);
  harness.acquire(id(1), 'c');
  expire('c');
  expect(await nextSeals()).toEqual([]);
});

it('seals only the volumes of the expired node that is removed', async () => {
  const { harness, expire, nextSeals } = leader();
  for (const node of ['a', 'b']) expire(node);
  expect(await nextSeals()).toEqual([]);
  // This owner may die before its takeover has sealed the log.
  harness.acquire(id(2), 'c');
  harness.do({ type: 'removeNode', name: 'b', peerId: 'peerb', controlAddresses: [], force: false });
  expect(await nextSeals()).toEqual([{ log: 2, below: 2 }]);
});

it('retries a failed seal without delaying the others, and a new leader repeats both', async () => {
  const { workers, failingLogs, disconnect, expire, nextSeals } = leader();
  for (const node of ['a', 'b']) expire(node);
  for (const volume of [1, 2]) disconnect(volume);
  failingLogs.add(1);
  expect(await nextSeals()).toEqual([{ log: 2, below: 2 }]);
  failingLogs.clear();
  expect(await nextSeals()).toEqual([{ log: 1, below: 2 }]);
  workers.leaderChanged(false);
  expect(await nextSeals()).toEqual([]);
  workers.leaderChanged(true);
  expect(await nextSeals()).toHaveLength(2);
});

it('clears a request at a release or a handover', () => {
  const { harness, disconnect } = leader();
  for (const volume of [1, 2]) expect(disconnect(volume).sealBelow).toBe(2);
  expect(harness.release(id(1))).not.toHaveProperty('sealBelow');
  expect(harness.handOver(id(2), 'c')).not.toHaveProperty('sealBelow');
});
