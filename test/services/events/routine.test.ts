/** The history without routine events. */
import { expect, it } from 'vitest';
import { LATEST_LEVEL } from '../../../src/registry/index.ts';
import { creation, life, NOON } from '../../registry/harness.ts';
import { LogCluster, type LogNode } from './log-cluster.ts';

const NAMES = ['v1', 'v2', 'v3', 'v4', 'v5'];

/** Each volume's creation is followed by six routine events. */
function setUp() {
  const cluster = new LogCluster({ limits: { capacity: 8, pageEvents: 2 } });
  cluster.commit(
    { type: 'startNode', name: 'n1', peerId: 'n1', controlAddresses: [], dataAddresses: [], version: '1.0.0' },
    { type: 'raiseLevel', level: LATEST_LEVEL },
  );
  let cycle = 0;
  for (const name of NAMES) {
    cluster.commit(creation(name));
    for (let count = 0; count < 3; count++)
      cluster.commit(
        { type: 'beginCollection', node: 'n1', livenessEpoch: life(1), startedAt: NOON },
        { type: 'finishCollection', cycle: ++cycle, finishedAt: NOON, freedObjects: 0, freedBytes: 0, error: null },
      );
  }
  const first = cluster.start('a');
  first.apply();
  return { cluster, first };
}

async function list({ events }: LogNode, skipRoutine: boolean) {
  const page = await events.list({ limit: 100, after: '2', skipRoutine }, 'admin');
  return { gap: page.gap, names: page.events.map(({ type, volumes }) => volumes[0]?.name ?? type).reverse() };
}

it('keeps what routine events have displaced, also through a rolling restart', async () => {
  const { cluster, first } = setUp();
  expect(await list(first, false)).toEqual({ gap: true, names: expect.not.arrayContaining(['v4']) });
  expect(await list(first, true)).toEqual({ gap: false, names: NAMES });
  for (const name of ['b', 'a'])
    expect(await list(cluster.start(name, cluster.entries.length), true)).toEqual({ gap: false, names: NAMES });
});
