/** What a check, a repair and a recovery make of old versions. */
import { beforeEach, expect, it } from 'vitest';
import { StoredTable } from '../../../src/mapper/index.ts';
import { accountKey, containerKey, objectKey } from '../../../src/objects/core/keys.ts';
import { type IndexCaller, IndexRequests, snapshotReferences } from '../../../src/objects/index.ts';
import { historyKey, versionKey } from '../../../src/objects/version-codec.ts';
import { CONTAINER } from '../owner-cluster.ts';
import { DamagedIndex, entriesOf, tamper } from './damaged-index.ts';

const PLACE = { ...CONTAINER, name: 'a' };

let index: DamagedIndex;
let requests = 0;
/** The versions of `a`, oldest first: an upload with a disk layout, a copy of a snapshot, an upload and a marker. */
let numbers: number[];

const call = ((name, request) => {
  const ask = index.node.owner.handle.bind(index.node.owner) as IndexCaller;
  return new IndexRequests(ask, index.cluster.clock, `test${requests++}`).begin(name, request).send();
}) as IndexCaller;
const kinds = async () => (await entriesOf(index)).map(({ key }) => String.fromCharCode(key[0]!)).join('');

beforeEach(async () => {
  index = await DamagedIndex.create(0);
  await call('changeContainer', { ...CONTAINER, headers: {}, mayCreate: false, isVersioning: true });
  const first = await index.node.upload('a');
  const results: unknown[] = [await call('commit', first)];
  await call('layOut', { ...PLACE, upload: first.upload, reading: 'raw', disk: null });
  results.push(await call('copySnapshot', { ...(await index.node.upload('a')), snapshotId: index.cluster.snapshot() }));
  results.push(await call('commit', await index.node.upload('a')));
  results.push(await call('remove', { ...PLACE, conditions: {} }));
  numbers = results.map((result) => (result as { version: number }).version);
  await index.checkpoint();
});

it('an old version keeps its snapshot and its disk layout, until it is deleted', async () => {
  expect(await index.check()).toMatchObject({ problems: [] });
  index.restart();
  await index.node.stat('a');
  await index.cluster.run(100_000);
  await index.checkpoint();
  const [kept] = index.cluster.keptSnapshots();
  const table = await StoredTable.read(index.cluster.store, index.cluster.record.id, 'boot');
  expect(await snapshotReferences(table!, new Set())).toMatchObject({ named: [kept!.id], unknown: [{ id: kept!.id }] });
  expect(await kinds()).toContain('d');
  for (const version of numbers) await call('removeVersion', { ...PLACE, version, conditions: {} });
  expect(index.cluster.keptSnapshots()).toHaveLength(1);
  index.cluster.clock.advance(1);
  await index.checkpoint();
  expect(index.cluster.keptSnapshots()).toEqual([]);
  expect(await kinds()).not.toMatch(/[dsv]/);
  expect(await index.check()).toMatchObject({ problems: [] });
});

it.each<[string, () => Uint8Array[], number[]]>([
  ['the history', () => [historyKey(PLACE)], [0, 1, 2, 3]],
  ['the container and the account', () => [containerKey('demo', 'box'), accountKey('demo')], [0, 1, 2, 3]],
  ['a version with a snapshot', () => [versionKey(PLACE, numbers[1]!)], [0, 2, 3]],
  ['all versions', () => numbers.map((number) => versionKey(PLACE, number)), []],
])('a repair rebuilds what depends on %s', async (_, lost, surviving) => {
  await tamper(index, [], lost());
  expect(await index.repair()).toMatchObject({ repaired: true });
  expect(await index.check()).toMatchObject({ problems: [] });
  const { account, container } = await call('look', PLACE);
  expect([account?.versions ?? 0, container?.versions ?? 0]).toEqual([surviving.length, surviving.length]);
  expect(container?.versioning).toBe('enabled');
  const left = surviving.map((place) => numbers[place]!);
  while (left.length > 0) {
    const removed = await call('removeVersion', { ...PLACE, version: left.pop()!, conditions: {} });
    expect((removed as { current?: number }).current).toBe(left.at(-1));
  }
  expect(await call('removeContainer', CONTAINER)).toBeNull();
});

it('no old version replaces a lost object, and the next version has a higher number', async () => {
  await call('removeVersion', { ...PLACE, version: numbers[3]!, conditions: {} });
  await tamper(index, [], [objectKey(PLACE), accountKey('demo')]);
  await index.repair();
  expect(await index.node.stat('a')).toBeNull();
  expect(await call('findVersion', { ...PLACE, version: numbers[0]! })).toMatchObject({ size: 5 });
  expect(await call('commit', await index.node.upload('a'))).toSatisfy(({ version }) => version > numbers[3]!);
  expect(await index.check()).toMatchObject({ problems: [] });
});

it.each<[string, (source: number) => Uint8Array, object]>([
  ['its counts', () => containerKey('demo', 'box'), { versions: 6, unchargedVersions: 2 }],
  ['its target', () => objectKey({ ...PLACE, name: 'new' }), { versions: 6, unchargedVersions: 0 }],
  ['its source', (source) => versionKey({ ...PLACE, name: 'old' }, source), { versions: 5, unchargedVersions: 0 }],
])('a repair charges a move correctly after the loss of %s', async (_, lost, counts) => {
  const source = { ...PLACE, name: 'old' };
  await call('commit', await index.node.upload('old'));
  const { upload, modifiedAtMs, version } = (await call('look', source)).object!;
  await call('commit', { ...(await index.node.upload('new')), moved: { ...source, upload, modifiedAtMs } });
  await index.checkpoint();
  expect(await index.check()).toMatchObject({ problems: [] });
  await tamper(index, [], [lost(version!)]);
  expect(await index.repair()).toMatchObject({ repaired: true });
  expect(await index.check()).toMatchObject({ problems: [] });
  const { account, container } = await call('look', PLACE);
  for (const record of [account, container]) expect({ unchargedVersions: 0, ...record }).toMatchObject(counts);
});
