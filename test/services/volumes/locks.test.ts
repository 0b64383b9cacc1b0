/** A change of a lock or an open mode waits for a busy node, but not for one that has lost its lease. */
import { expect, it } from 'vitest';
import { localAdmin } from '../../../chaos/sim/local-admin.ts';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { nextTurn, pause, withTimeout } from '../../../src/base/index.ts';
import { ClusterAccess } from '../../../src/cluster/cluster-access.ts';
import { LATEST_LEVEL } from '../../../src/registry/index.ts';
import { lockHandlers } from '../../../src/services/volumes/locks.ts';
import { ownedDisk } from '../../registry/harness.ts';

/** Node `a` owns the volume, and node `b` opens it. `slowNode` confirms a change after `delayMs`. */
async function open(slowNode: string, delayMs: number, expires = false) {
  const [harness, clock] = [ownedDisk(), new ManualClock()];
  harness.do({ type: 'raiseLevel', level: LATEST_LEVEL });
  const { registry } = harness;
  let calls = 0;
  const call = async (node: string, method: string, _parameters: object, timeoutMs: number) => {
    if (node !== slowNode || method !== 'settle') return;
    if (++calls === 1 && expires)
      harness.do({ type: 'expireNode', node, livenessEpoch: harness.lifeOf(node), term: 1 });
    await withTimeout(pause(clock, delayMs), timeoutMs, clock);
  };
  const raft = { propose: async (bytes: Uint8Array) => registry.apply(bytes, 0, 1).result, readBarrier: nextTurn };
  const livenessEpoch = () => harness.lifeOf('b');
  const cluster = new ClusterAccess({ node: 'b', clock, registry, raft, links: { call }, livenessEpoch } as never);
  const outcome = localAdmin(lockHandlers(cluster))
    .request('openVolume', { name: 'disk', body: { shared: true } })
    .then(() => 'opened', String);
  for (; clock.nowMs() < 30_000; clock.advance(50)) await nextTurn();
  return { outcome: await outcome, calls };
}

it.each(['a', 'b'])('waits for the busy node %s', async (node) => {
  expect(await open(node, 5000)).toMatchObject({ outcome: 'opened' });
});

it('reports a node that never responds, and does not retry once its lease has expired', async () => {
  const outcome = expect.stringContaining('committed, but node b has not applied it');
  expect(await open('b', 60_000)).toMatchObject({ outcome });
  expect(await open('b', 60_000, true)).toEqual({ outcome, calls: 1 });
});
