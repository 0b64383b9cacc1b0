/**
 * The owner counts the clients of other nodes, and refuses a shrink or a removal while there are any. A client that has
 * left must not stay in that count.
 */
import { afterEach, expect, test } from 'vitest';
import { BLOCK_BYTES } from '../../../chaos/sim/ownership/cluster.ts';
import { read } from '../../../chaos/sim/ownership/io.ts';
import { ATTACH } from '../../../src/volume/forwarding/wire.ts';
import { attach, cluster, handOver, ownedByA, volumeAt, volumeId } from '../ownership-support.ts';

afterEach(() => {
  expect(cluster.internalErrors).toEqual([]);
});

const shrinkAtA = () =>
  cluster.until(cluster.node('a').volumes.resize(volumeId(), { sizeBytes: BLOCK_BYTES, shrink: true, force: false }));

async function expectUnusedAtA(): Promise<void> {
  await cluster.turns(40, 2000);
  expect(cluster.node('a').volumes.owned()).toMatchObject([{ id: volumeId(), clients: 0 }]);
  await shrinkAtA();
  await cluster.until(cluster.node('a').volumes.removeVolume(volumeId()));
}

test.each(['b', 'c'])(
  'a client at b that left while %s was the owner does not count when the volume returns',
  async (other) => {
    await ownedByA();
    const client = await attach('b');
    await cluster.until(handOver('a', other));
    await cluster.until(read(client, 0));
    await client.close();
    await cluster.turns();
    await cluster.until(handOver(other, 'a'));
    await expectUnusedAtA();
  },
);

test('a client that stays while the volume leaves and returns counts once', async () => {
  await ownedByA();
  const client = await attach('b');
  await cluster.until(handOver('a', 'c'));
  await cluster.until(handOver('c', 'a'));
  await cluster.until(read(client, 0));
  expect(cluster.node('a').volumes.owned()).toMatchObject([{ id: volumeId(), clients: 1 }]);
  await expect(shrinkAtA()).rejects.toMatchObject({ code: 'in-use' });
});

test('a client that leaves while the link to the owner is saturated does not count', async () => {
  await ownedByA();
  const other = cluster.create('other', 1);
  await cluster.until(cluster.node('a').volumes.own(other.id));
  const [client, busy] = [await attach('b'), await cluster.until(cluster.node('b').volumes.attach('other'))];
  const link = cluster.link('b', 'a');
  link.maxRequests = 1;
  const reading = read(busy, 0);
  expect(link.canRequest()).toBe(false);
  await client.close();
  await cluster.until(reading);
  await busy.close();
  await cluster.until(cluster.node('a').volumes.release(other.id));
  await expectUnusedAtA();
});

test.each([
  { when: 'before', isStopped: false },
  { when: 'after', isStopped: true },
])(
  'a client that left does not count if the owner accepts its timed-out session $when it learns that',
  async ({ isStopped }) => {
    await ownedByA();
    const link = cluster.link('b', 'a');
    link.slow = [];
    const atB = volumeAt('b');
    atB.clientsChanged(1);
    await cluster.turns(20, 1500);
    atB.clientsChanged(-1);
    await cluster.turns(20, 1500);
    expect(link.sent.get(ATTACH), 'two attempts have timed out').toBe(2);

    // While the volume is stopped, the attempts wait at the owner.
    const atA = volumeAt('a');
    const resumed = Promise.withResolvers<void>();
    const stop = isStopped ? atA.whileStopped(atA.served!, () => resumed.promise) : resumed.promise;
    while (link.slow.length > 0) {
      link.deliver(1);
      await cluster.turns();
    }
    link.slow = null;
    resumed.resolve();
    await cluster.until(stop);
    await expectUnusedAtA();
  },
);
