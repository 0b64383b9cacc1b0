/** Checks and repairs of records that are stored intact, but cannot be decoded or disagree with each other. */
import { expect, it } from 'vitest';
import type { VolumeId } from '../../../src/base/index.ts';
import type { TableEntry } from '../../../src/mapper/index.ts';
import { accountEntry, bareEntry, containerEntry, diskEntry } from '../../../src/objects/codec.ts';
import {
  accountKey,
  containerKey,
  diskKey,
  expiryKey,
  objectKey,
  snapshotKey,
} from '../../../src/objects/core/keys.ts';
import { CONTAINER } from '../owner-cluster.ts';
import { DamagedIndex, entriesOf, tamper } from './damaged-index.ts';

const LATER = 4_000_000_000;
const placeOf = (name: string) => ({ ...CONTAINER, name });
const raw = (key: Uint8Array, ...value: number[]): TableEntry => ({ key, value: Uint8Array.from(value), blocks: [] });

/** Every kind of record, with names of which one is a prefix of another. */
async function withAllKinds() {
  const index = await DamagedIndex.create(0);
  const { node, cluster } = index;
  for (const account of ['dem', 'demo-2']) {
    for (const container of ['a', 'a-b', 'empty'])
      await node.owner.handle('changeContainer', { account, container, headers: {}, mayCreate: true });
    for (const container of ['a', 'a-b']) await node.put('größe', { account, container, deleteAt: LATER });
  }
  const { upload, generation } = await node.put('expiring', { deleteAt: LATER });
  await node.owner.handle('layOut', { ...placeOf('expiring'), upload, reading: 'raw', disk: null });
  const replaced = await node.put('replaced');
  await node.owner.handle('layOut', { ...placeOf('replaced'), upload: replaced.upload, reading: 'raw', disk: null });
  await node.put('replaced');
  const copy = {
    ...placeOf('copy'),
    generation,
    conditions: {},
    snapshotId: cluster.snapshot(),
    headers: {},
    deleteAt: null,
    contentType: 'a/b',
  };
  for (const each of ['in a tombstone', 'current']) await node.owner.handle('copySnapshot', { ...copy, upload: each });
  expect(await index.check()).toMatchObject({ ok: true, objects: 7 });
  return index;
}

it('finds each disagreement, and restores the records exactly', async () => {
  const index = await withAllKinds();
  const before = await entriesOf(index);
  const { account, container } = await index.node.owner.handle('look', {
    account: 'dem',
    container: 'empty',
    name: null,
  });
  const wrong = [
    accountEntry(accountKey('dem'), { ...account!, containers: 9 }),
    containerEntry(containerKey('dem', 'empty'), { ...container!, bytes: 1 }),
    bareEntry(snapshotKey(999 as VolumeId)),
    bareEntry(expiryKey(LATER + 1, placeOf('expiring'))),
    bareEntry(expiryKey(LATER, placeOf('absent'))),
    diskEntry(diskKey(placeOf('expiring'), 'another upload', 'raw'), { size: 1, blockBytes: 4096, blocks: [] }),
  ];
  await tamper(index, wrong, [
    expiryKey(LATER, placeOf('expiring')),
    ...index.cluster.keptSnapshots().map(({ id }) => snapshotKey(id)),
  ]);
  const report = await index.repair();
  expect(report).toMatchObject({ repaired: true, problemCount: 9, lost: [], ownerOnly: [] });
  expect(report.problems).toContain('container dem/empty counts objects 0, bytes 1, but has objects 0, bytes 0');
  expect(await entriesOf(index)).toEqual(before);
});

it('drops a record that cannot be decoded, and keeps one of an unknown kind', async () => {
  const index = await withAllKinds();
  const unknown = raw(Buffer.from('zlater'), 9, 9);
  await tamper(index, [raw(objectKey(placeOf('expiring')), 1, 255), raw(containerKey('demo', 'box'), 1, 255), unknown]);
  expect(await index.repair()).toMatchObject({
    lost: [
      { kind: 'containers', from: 'demo/box', to: 'demo/box' },
      { kind: 'objects', from: 'demo/box/expiring', to: 'demo/box/expiring' },
    ],
    ownerOnly: ['demo/box'],
  });
  expect(await index.check()).toMatchObject({ ok: true, objects: 6 });
  expect((await entriesOf(index)).at(-1)!.key).toEqual(unknown.key);
});

it('refuses to check a record of a newer version', async () => {
  const index = await withAllKinds();
  await tamper(index, [raw(objectKey(placeOf('expiring')), 3)]);
  await expect(index.repair()).rejects.toMatchObject({ code: 'unsupported-version' });
});
