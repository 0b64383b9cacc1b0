/** Checks and repairs of an object index whose header or journal is damaged. */
import { expect, it } from 'vitest';
import { MAINTENANCE_MS } from '../owner-cluster.ts';
import { DamagedIndex, nameOf } from './damaged-index.ts';

const RECENT = ['first', 'middle', 'last'];

/** Two checkpoints, and three uploads in the journal. */
async function withJournal(): Promise<DamagedIndex> {
  const index = await DamagedIndex.create(30);
  index.names.push((await index.node.put('checkpointed')).name);
  await index.checkpoint();
  for (const name of RECENT) await index.node.put(name);
  await index.cluster.run(MAINTENANCE_MS);
  return index;
}

const lastSegment = ({ log }: DamagedIndex) => [...log.segments.values()].at(-1)!;
const positionOf = (index: DamagedIndex, name: string) => Buffer.from(lastSegment(index).bytes).indexOf(`box\0${name}`);

/** Each with the uploads in the journal that can still be read. */
const DAMAGE: [string, (index: DamagedIndex) => unknown, string[]][] = [
  [
    'a flipped bit in the journal',
    (index) => (lastSegment(index).bytes[positionOf(index, 'middle')]! ^= 1),
    ['first', 'last'],
  ],
  ['a flipped bit in the header of a segment', (index) => (lastSegment(index).bytes[20]! ^= 1), RECENT],
  ['a truncated journal', (index) => (lastSegment(index).length = positionOf(index, 'middle')), ['first']],
  ['a missing journal', ({ log }) => log.segments.clear(), []],
  ['a flipped bit in the header', ({ log }) => (log.header![35]! ^= 1), RECENT],
  ['a missing header', ({ log }) => (log.header = null), RECENT],
  ['a missing log', ({ cluster }) => cluster.store.removeLog(cluster.record.id), []],
];

it.each(DAMAGE)('keeps all that can be read after %s', async (_, damage, readable) => {
  const index = await withJournal();
  index.restart();
  await damage(index);
  await expect(index.node.stat('first')).rejects.toMatchObject({
    code: 'corrupt',
    hint: expect.stringContaining('objects repair'),
  });
  const found = await index.check();
  expect(found).toMatchObject({ ok: false, journalLost: true, lost: [] });
  expect(await index.repair()).toEqual({ ...found, repaired: true });
  await index.expectObjects([...index.names, ...readable]);
  await index.node.put('later');
  index.restart();
  await index.expectObjects([...index.names, ...readable, 'later']);
});

it.each(DAMAGE)('loses nothing after %s if the owner still runs', async (_, damage) => {
  const index = await withJournal();
  await damage(index);
  expect(await index.check()).toMatchObject({ ok: false, journalLost: true });
  expect(await index.repair()).toMatchObject({ repaired: true, journalLost: false, lost: [] });
  index.restart();
  await index.expectObjects([...index.names, ...RECENT]);
});

it('does not take the last page of an interrupted checkpoint for the lost root', async () => {
  const index = await withJournal();
  await index.node.put(nameOf(15));
  index.node.calls.hold('writePage')();
  index.node.calls.fail('writePage');
  await expect(index.checkpoint()).rejects.toMatchObject({ code: 'io-error' });
  index.restart();
  index.log.header = null;
  expect(await index.repair()).toMatchObject({ repaired: true, lost: [] });
  await index.expectObjects([...index.names, ...RECENT]);
});

it.each(['lost', 'outdated'])(
  'finds the newest checkpoint if the header is %s, and the journal has no predecessor',
  async (how) => {
    const index = await DamagedIndex.create(30);
    const outdated = index.log.header;
    await index.node.put('checkpointed');
    await index.checkpoint();
    await index.node.owner.release();
    await index.node.put('recent');
    index.restart();
    index.log.header = how === 'lost' ? null : outdated;
    expect(await index.repair()).toMatchObject({ repaired: true, lost: [] });
    await index.expectObjects([...index.names, 'checkpointed', 'recent']);
  },
);

it('reports all keys as lost when neither log nor pages are left', async () => {
  const index = await DamagedIndex.create(30);
  for (const { ref } of index.pages()) await index.remove(ref);
  index.restart();
  await index.cluster.store.removeLog(index.cluster.record.id);
  expect((await index.repair()).lost).toContainEqual({ kind: 'objects', from: null, to: null });
  await index.expectObjects([]);
});
