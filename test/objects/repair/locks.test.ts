/** What a new index owner and a repair make of object lock. */
import { expect, it } from 'vitest';
import { containerKey } from '../../../src/objects/core/keys.ts';
import { type IndexCaller, IndexRequests } from '../../../src/objects/index.ts';
import { CONTAINER } from '../owner-cluster.ts';
import { DamagedIndex, tamper } from './damaged-index.ts';

const PLACE = { ...CONTAINER, name: 'a' };

it.each(['current', 'old'])(
  'a locked %s null version keeps its snapshot through the loss of its container',
  async (age) => {
    const index = await DamagedIndex.create(0);
    let requests = 0;
    const call = ((name, request) => {
      const ask = index.node.owner.handle.bind(index.node.owner) as IndexCaller;
      return new IndexRequests(ask, index.cluster.clock, `test${requests++}`).begin(name, request).send();
    }) as IndexCaller;
    const change = { ...CONTAINER, headers: {}, mayCreate: false };
    const expectLocked = async () => {
      expect(await call('changeContainer', { ...change, isVersioning: false })).toEqual({
        refused: 'lock-needs-versioning',
      });
      expect(await call('removeVersion', { ...PLACE, version: 'null', conditions: {} })).toEqual({ refused: 'locked' });
      await index.cluster.run(100_000);
      await index.checkpoint();
      expect(index.cluster.keptSnapshots()).toHaveLength(1);
    };
    await call('copySnapshot', { ...(await index.node.upload('a')), snapshotId: index.cluster.snapshot() });
    await call('changeContainer', { ...change, isVersioning: true, lock: {} });
    await call('changeAttributes', { ...PLACE, change: { hasLegalHold: true } });
    if (age === 'old') await call('remove', { ...PLACE, conditions: {} });
    index.restart();
    await expectLocked();

    await tamper(index, [], [containerKey('demo', 'box')]);
    expect(await index.repair()).toMatchObject({ repaired: true });
    expect(await index.check()).toMatchObject({ problems: [] });
    await expectLocked();
  },
);
