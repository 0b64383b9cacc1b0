/** The journal of the object index in an encrypted store, and each of its readers. */
import { expect, it, vi } from 'vitest';
import { GcFixture } from '../../../chaos/fixtures/gc.ts';
import { type Epoch, type Generation, silentLog, type VolumeId } from '../../../src/base/index.ts';
import { type BlockStore, encryptStore, openMemoryStore } from '../../../src/blocker/index.ts';
import { MasterKey } from '../../../src/crypto/master-key.ts';
import { OpenTable, PageCache, StoredTable, salvageLog } from '../../../src/mapper/index.ts';
import { encodeKeyChanges } from '../../../src/mapper/table/core/change.ts';
import { RecordCodec } from '../../../src/mapper/table/core/record-codec.ts';

const encryptedStore = () => encryptStore(openMemoryStore(), new MasterKey());
const CHANGES = [['forged', '\0']] as const;

/** A table whose journal has the keys `first` and `last`, with one block each, and `between` in the middle. */
async function createTable(store: BlockStore, between?: (id: VolumeId) => Uint8Array) {
  const fixture = new GcFixture(store);
  const { registry } = fixture;
  const { id } = registry.do({ type: 'createTable', createdAt: '2026-01-31T00:00:00.000Z' });
  const open = async (epoch: Epoch, generation: Generation) =>
    OpenTable.open({
      blockStore: store,
      takeover: await store.takeOver(id, epoch, false),
      volume: id,
      epoch,
      initialRoot: null,
      naming: { generation },
      bootId: 'boot',
      cache: new PageCache(),
      log: silentLog,
    });
  const { record, generation: naming } = registry.acquire(id, 'a');
  const { epoch } = record;
  const table = await open(epoch, naming);
  const [generation] = registry.do({ type: 'openUploads', id, epoch, count: 1 }) as [Generation];
  // The third block is garbage.
  for (const index of [0, 1, 2]) await store.writeBlock(generation, index, Buffer.from('data'));
  const put = (key: string, first: number) => {
    const entry = { key: Buffer.from(key), blocks: [{ generation, first, count: 1 }], value: Buffer.from('secret') };
    return table.change([], () => ({ put: [entry], remove: [], result: null }));
  };
  await put('first', 0);
  if (between) await table.recordChange({ kind: 'keys', bytes: between(id), plaintext: new Uint8Array() });
  await put('last', 1);
  registry.do({ type: 'closeGenerations', id, epoch, generations: [generation] });
  const log = (await store.readLog(id))!;
  return {
    fixture,
    id,
    table,
    journal: Buffer.concat(log.segments.map(({ bytes }) => bytes)),
    reopen: () => open((epoch + 1) as Epoch, (generation + 1) as Generation),
    async salvage() {
      const rules = { volume: id, bootId: 'boot', isSelfContained: true, expected: null };
      const { journal, damage } = await salvageLog(store, log, rules);
      return { keys: [...journal.range('', null)].map(([key]) => key), damage };
    },
  };
}

it.each([
  ['a plain', openMemoryStore, ['first', 'last', 'secret']],
  ['an encrypted', encryptedStore, []],
])('every reader decodes the journal of %s store', async (_, openStore, visible) => {
  const store = openStore();
  const { fixture, id, journal, reopen, salvage } = await createTable(store);
  expect(['first', 'last', 'secret'].filter((text) => journal.includes(text))).toEqual(visible);
  expect(await salvage()).toEqual({ keys: ['first', 'last'], damage: null });
  expect(await (await StoredTable.read(store, id, 'boot'))!.cell('last')).toContain('secret');
  expect(await fixture.collect()).toBe(1);
  expect((await fixture.stored()).map((name) => name.split('/')[1])).toEqual(['0', '1']);
  expect(await (await reopen()).get(Buffer.from('first'))).toMatchObject({ blocks: [{ first: 0 }] });
});

const seal = (store: BlockStore, id: number) => new RecordCodec(store, id as VolumeId).encode(CHANGES).bytes;

it.each<[string, (store: BlockStore, id: VolumeId) => Uint8Array]>([
  ['is plaintext', () => encodeKeyChanges(CHANGES)],
  ['is empty', () => new Uint8Array()],
  ['has a flipped bit', (store, id) => seal(store, id).map((byte, at) => (at === 36 ? byte ^ 1 : byte))],
  ['is of another table', (store, id) => seal(store, id + 1)],
  ['has another key', (_, id) => seal(encryptedStore(), id)],
])('a record in an intact frame is damage if it %s', async (_, forge) => {
  const store = encryptedStore();
  const { fixture, id, reopen, salvage } = await createTable(store, (table) => forge(store, table));
  const corrupt = { code: 'corrupt', message: expect.stringContaining('fails its authentication') };
  await expect(fixture.collect()).rejects.toMatchObject(corrupt);
  expect(await fixture.stored()).toHaveLength(3);
  await expect(StoredTable.read(store, id, 'boot')).rejects.toMatchObject(corrupt);
  await expect(reopen()).rejects.toMatchObject({ ...corrupt, hint: expect.stringContaining('objects repair') });
  expect(await salvage()).toEqual({ keys: ['first', 'last'], damage: 'a record of the journal cannot be decoded' });
});

it('seals equal changes differently', () => {
  const store = encryptedStore();
  expect(seal(store, 1)).not.toEqual(seal(store, 1));
});

it('counts the sealed size for the space reserve, and does not decrypt its own records', async () => {
  const store = encryptedStore();
  const unseal = vi.spyOn(store.cipher!, 'unseal');
  const [plain, sealed] = [await createTable(openMemoryStore()), await createTable(store)];
  const overheadBytes = sealed.journal.length - plain.journal.length;
  expect(overheadBytes).toBe(2 * 48);
  expect(sealed.table.recentBytes).toBe(plain.table.recentBytes + overheadBytes);
  expect(unseal).not.toHaveBeenCalled();
});
