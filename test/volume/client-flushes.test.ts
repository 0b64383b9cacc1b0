/** Which clients get an error after a disk has lost writes. */
import { afterEach, expect, test } from 'vitest';
import { flush } from '../../chaos/sim/ownership/io.ts';
import type { BlockStore } from '../../src/blocker/index.ts';
import { attach, cluster, ownedByA } from './ownership-support.ts';

afterEach(() => {
  expect(cluster.internalErrors).toEqual([]);
});

const lost = { code: 'io-error', message: expect.stringMatching(/disk lost writes/) };

/** At its next takeover, the node's store detects that the previous owner lost writes. */
function findsLoss(node: string): void {
  const store: BlockStore = cluster.node(node).store;
  const takeOver = store.takeOver.bind(store);
  let first: number | null = null;
  store.takeOver = async (...which) => {
    const taken = await takeOver(...which);
    first ??= taken.from;
    return { ...taken, lost: first === null ? null : { epoch: first as typeof taken.store.epoch } };
  };
}

function ownerDies(): void {
  for (const node of ['b', 'c']) findsLoss(node);
  cluster.kill('a');
  cluster.voidOwnerships('a');
}

test('each attached client on any node gets one flush error, and later clients get none', async () => {
  await ownedByA();
  const clients = [await attach('b'), await attach('b'), await attach('c')];
  ownerDies();
  for (const client of clients) {
    await expect(cluster.until(flush(client))).rejects.toMatchObject(lost);
    await cluster.until(flush(client));
  }
  expect(cluster.record('v').lostWrites).toMatchObject({ told: true });
  await cluster.until(flush(await attach('c')));
});

test('the next client to attach gets the error if none was attached', async () => {
  await ownedByA();
  ownerDies();
  const next = await attach('c');
  await expect(cluster.until(flush(next))).rejects.toMatchObject(lost);
  await cluster.until(flush(next));
  await cluster.until(flush(await attach('b')));
});
