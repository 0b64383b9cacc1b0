/** What a scrub reports, and what it must not mistake for damage. */
import { beforeEach, expect, it } from 'vitest';
import { ArchipelagoError } from '../../../src/base/index.ts';
import { BLOCK_BYTES, zeroPiece } from '../../../src/objects/core/pieces.ts';
import { objectEntry } from '../../../src/objects/object-codec.ts';
import type { ScrubOptions } from '../../../src/objects/scrub/scrub.ts';
import { encodeCommand } from '../../../src/registry/codec.ts';
import { SCRUB_START, type ScrubProgress } from '../../../src/registry/health/scrub.ts';
import { keyOf, MIB, StoreFixture } from './store.ts';

const SHARED = Buffer.alloc(64 << 10, 'shared');

let fixture: StoreFixture;
let reports: ScrubProgress[];
beforeEach(async () => {
  [fixture, reports] = [await StoreFixture.create(), []];
});

function scrub(options: Partial<ScrubOptions> = {}, from = SCRUB_START) {
  return fixture.scrub({ report: (progress) => void reports.push(progress), ...options }, from);
}

const named = async (...args: Parameters<typeof scrub>) =>
  (await scrub(...args)).damaged.map(({ kind, name, problem }) => `${kind} ${name}: ${problem}`);
const damageObject = async (name: string, bytes: string | null) =>
  fixture.damage((await fixture.blocks(name))[0], bytes);

async function hashedSnapshot(name: string, blocks: Record<number, string>) {
  const snapshotMap = await fixture.snapshot(name, BLOCK_BYTES + 64 * 1024, 64 << 10, blocks);
  await fixture.hashesOf({ snapshotMap });
  return snapshotMap;
}

it('names each holder of a damaged block, and records the block', async () => {
  for (const name of ['a', 'b']) await fixture.put(name, SHARED);
  for (const name of ['empty', 'intact', 'missing']) await fixture.put(name, Buffer.from(name === 'empty' ? '' : name));
  const [block] = await fixture.blocks('a');
  await fixture.snapshot('unrelated', MIB, BLOCK_BYTES, { 0: 'x' });
  const clone = await fixture.snapshot('clone', 2 * BLOCK_BYTES, BLOCK_BYTES, { 1: block! });
  fixture.records[1] = { ...clone, kind: 'volume' };
  expect(await scrub()).toMatchObject({ objects: 5, damagedCount: 0, unhashedSnapshots: 1 });

  await fixture.damage(block, 'shared, but cut');
  await damageObject('missing', null);
  expect(await named()).toEqual([
    'object /demo/box/a: the block at byte 0 fails its checksum',
    'object /demo/box/b: the block at byte 0 fails its checksum',
    'object /demo/box/missing: the block at byte 0 is missing',
    'volume clone: shares the block at byte 4194304 with a damaged object',
  ]);
  expect(fixture.registry.damageInUse()).toHaveLength(2);
});

it('verifies objects of version 0.3.0 by their MD5, and converts none', async () => {
  for (const name of ['cut', 'intact', 'missing']) await fixture.putOld(name, Buffer.from(name));
  await fixture.putOld('empty', Buffer.alloc(0));
  await damageObject('cut', 'cu');
  await damageObject('missing', null);
  expect(await named()).toEqual([
    'object /demo/box/cut: the stored content does not have the MD5 of its upload',
    'object /demo/box/missing: the block at byte 0 is missing',
  ]);
  expect((await fixture.record('intact')).merkle).toBeUndefined();
});

it('names an object whose piece list has lost a page', async () => {
  const attributes = { etag: 'a-9', contentType: '', headers: {}, deleteAt: null, conditions: {} };
  await fixture.world.core.data.assemble('demo', new Array(9).fill(zeroPiece(BLOCK_BYTES)), (content) =>
    fixture.index.commit({ ...keyOf('a'), ...content, ...attributes }),
  );
  expect(await named()).toEqual([]);
  await fixture.world.table.change([], () => ({ result: null, put: [], remove: [fixture.entries('l')[1]!.key] }));
  expect(await named()).toEqual(['object /demo/box/a: the list of its blocks is missing from byte 0 on']);
});

it('verifies hashed snapshots and their copies, and counts the others', async () => {
  const [flipped, missing] = [
    await hashedSnapshot('flipped', { 64: 'a' }),
    await hashedSnapshot('missing', { 64: 'a' }),
  ];
  await hashedSnapshot('intact', { 64: 'a' });
  const unhashed = await fixture.snapshot('unhashed', MIB, BLOCK_BYTES, { 0: 'a' });
  await fixture.snapshot('holes', MIB, BLOCK_BYTES, {});
  await fixture.copySnapshot('copy', flipped);
  expect(await scrub()).toMatchObject({ objects: 1, snapshots: 4, unhashedSnapshots: 1, damagedCount: 0 });

  await fixture.damage(flipped.block(64), 'b');
  await fixture.damage(missing.block(64), null);
  await fixture.store.remove('page', [{ generation: unhashed.root!.generation, index: unhashed.root!.sequence }]);
  expect(await named()).toEqual([
    'object /demo/box/copy: the block at byte 4194304 fails its checksum',
    'snapshot flipped: the block at byte 4194304 fails its checksum',
    'snapshot missing: the block at byte 4194304 is missing',
    expect.stringMatching(/^snapshot unhashed: its block map is damaged/),
  ]);
});

it('finds no damage in what was deleted, replaced or collected while it was being read', async () => {
  for (const name of ['deleted', 'replaced']) await fixture.put(name, Buffer.from(name));
  const snapshot = await hashedSnapshot('removed', { 64: 'a' });
  for (const name of ['deleted', 'replaced']) await damageObject(name, null);
  await fixture.damage(snapshot.block(64), null);
  let probes = 0;
  // The first probe precedes the run, and each failed read causes two.
  const expectStore = async () => {
    if (++probes === 2) await fixture.request('DELETE', 'deleted');
    if (probes === 4) await fixture.put('replaced', Buffer.from('new'));
    if (probes === 6) fixture.records = [];
  };
  expect([await named({ expectStore }), probes]).toEqual([[], 7]);
  expect(fixture.registry.damageEntries()).toEqual([]);
});

it('fails if the store is unreachable, and records no damage', async () => {
  await fixture.put('a', SHARED);
  fixture.onRead = () => {
    throw new ArchipelagoError('timeout', 'no response');
  };
  await expect(scrub()).rejects.toMatchObject({ code: 'timeout' });
  fixture.onRead = () => undefined;
  await damageObject('a', null);
  fixture.reads = 0;
  const expectStore = async () => {
    if (fixture.reads > 0) throw new ArchipelagoError('not-found', 'there is no store');
  };
  await expect(scrub({ expectStore })).rejects.toThrow('there is no store');
  expect(fixture.registry.damageEntries()).toEqual([]);
});

it('reads again after an I/O error, and names a block that stays unreadable', async () => {
  for (const name of ['a', 'b']) await fixture.put(name, Buffer.from(name));
  fixture.reads = 0;
  fixture.onRead = () => {
    if (fixture.reads !== 2) throw new ArchipelagoError('io-error', 'bad sector');
  };
  expect(await named()).toEqual(['object /demo/box/b: the block at byte 0 is unreadable: bad sector']);
});

it('gives the same findings when it continues from any progress that it has reported', async () => {
  for (const name of ['a', 'b', 'c']) await fixture.put(name, Buffer.from(name));
  await fixture.putOld('d', Buffer.from('d'));
  const snapshot = await hashedSnapshot('monday', { 64: 'a' });
  await hashedSnapshot('tuesday', { 64: 'a' });
  await fixture.snapshot('clone', MIB, BLOCK_BYTES, { 0: (await fixture.blocks('b'))[0]! });
  await Promise.all([damageObject('b', 'x'), damageObject('d', 'x'), fixture.damage(snapshot.block(64), 'x')]);
  const { bytes: _, ...expected } = await scrub();
  expect(expected).toMatchObject({ objects: 4, snapshots: 2, damagedCount: 4 });
  const all = [...reports];
  for (const from of all) expect(await scrub({}, from)).toMatchObject(expected);
  fixture.reads = 0;
  await scrub(
    {},
    all.find(({ position }) => position.stage === 'clones'),
  );
  expect(fixture.reads, 'only the block on record').toBe(1);
});

it('reads no faster than its rate', async () => {
  for (const name of ['a', 'b', 'c']) await fixture.put(name, Buffer.from(name));
  fixture.reads = 0;
  const running = scrub({ clock: fixture.clock, bytesPerSecond: 64 << 10 });
  for (const expected of [1, 2, 3, 3]) {
    for (let turn = 0; turn < 20; turn++) await new Promise(setImmediate);
    expect(fixture.reads).toBe(expected);
    fixture.clock.advance(1000);
  }
  await running;
});

it('counts all damage, and lists as much as fits into a registry command', async () => {
  await fixture.put('a', Buffer.from('a'));
  const record = await fixture.record('a');
  await damageObject('a', null);
  const put = Array.from({ length: 60 }, (_, at) =>
    objectEntry(Buffer.from(`odemo\0box\0${at}${'"'.repeat(1000)}`), record),
  );
  await fixture.world.table.change([], () => ({ result: null, put, remove: [] }));
  const { damaged, damagedCount } = await scrub();
  expect([damaged.length, damagedCount]).toEqual([20, 61]);
  for (const progress of reports.slice(-5)) encodeCommand({ type: 'recordScrub', run: 1, progress, error: null });
});

it('names an unreadable record and an unverifiable snapshot, and verifies what follows them', async () => {
  for (const name of ['a', 'b', 'c']) await fixture.put(name, Buffer.from(name));
  for (const name of ['a', 'c']) await damageObject(name, null);
  await hashedSnapshot('first', { 0: 'x' });
  const unreadable = [fixture.entries('o')[1]!, fixture.entries('m')[0]!];
  await fixture.damage((await hashedSnapshot('second', { 0: 'y' })).block(0), null);
  const put = unreadable.map((entry) => ({ ...entry, value: Uint8Array.of(1, 0xff) }));
  await fixture.world.table.change([], () => ({ put, remove: [], result: null }));
  expect(await named()).toEqual([
    'object /demo/box/a: the block at byte 0 is missing',
    'object /demo/box/b: the object index is unreadable at this name: a stored object record cannot be decoded',
    'object /demo/box/c: the block at byte 0 is missing',
    'snapshot first: it cannot be verified: a stored hashmap page record cannot be decoded',
    expect.stringContaining('snapshot second: '),
  ]);
});

it('records the id of each damaged volume, also if a rename has given two of them one name', async () => {
  await fixture.put('a', SHARED);
  const [block] = await fixture.blocks('a');
  for (const place of [0, 1]) {
    const clone = await fixture.snapshot(`clone${place}`, BLOCK_BYTES, BLOCK_BYTES, { 0: block! });
    fixture.records[place] = { ...clone, kind: 'volume', name: 'vm' };
  }
  await fixture.damage(block, 'cut');
  const { damaged } = await fixture.scrub({ recordsIds: true });
  expect(damaged.map(({ volumeId }) => volumeId)).toEqual([undefined, ...fixture.records.map(({ id }) => id)]);
});
