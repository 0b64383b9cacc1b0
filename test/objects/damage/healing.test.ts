/** The damage record, and the healing of its blocks. */
import { beforeEach, expect, it, vi } from 'vitest';
import { ArchipelagoError } from '../../../src/base/index.ts';
import type { ObjectName } from '../../../src/blocker/index.ts';
import { blockHash } from '../../../src/objects/core/hashes.ts';
import { BLOCK_BYTES } from '../../../src/objects/core/pieces.ts';
import { StoreFixture } from '../scrub/store.ts';

const IMAGE = Buffer.alloc(64 << 10, 'image');
const UNHASHED = { 'x-container-policy-deduplication': 'none' };

let fixture: StoreFixture;
beforeEach(async () => {
  fixture = await StoreFixture.create();
});

const names = async () => (await fixture.scrub()).damaged.map(({ name }) => name);
const recorded = () => fixture.registry.damageInUse().length;
const hashIn = async (block: ObjectName) => blockHash((await fixture.world.core.data.healer.read(block))!);
const fail = (code: 'no-space' | 'timeout') => Promise.reject(new ArchipelagoError(code, 'planted'));

async function damagedImage(damage: string | null = 'wrong', put = () => fixture.put('image', IMAGE)) {
  await put();
  const block = (await fixture.blocks('image'))[0]!;
  const clone = await fixture.snapshot('clone', IMAGE.length, BLOCK_BYTES, { 0: block });
  await fixture.damage(block, damage);
  return { block, clone };
}

it('an upload heals damage that no scrub has found', async () => {
  const { block } = await damagedImage(null);
  await Promise.all(['a', 'b', 'c'].map((name) => fixture.put(name, IMAGE)));
  expect([await hashIn(block), await fixture.blocks('a'), recorded()]).toEqual([blockHash(IMAGE), [block], 0]);
});

it('names the users of a block until none is left, and counts one in the trash', async () => {
  const { clone } = await damagedImage();
  expect(await names()).toEqual(['/demo/box/image', 'clone']);
  await fixture.put('image', Buffer.from('other'));
  fixture.records = [{ ...clone, name: '/trash/1' }];
  for (let run = 0; run < 3; run++) expect([await names(), recorded()]).toEqual([[], 1]);
  fixture.records = [];
  expect([await names(), recorded()]).toEqual([[], 0]);
  fixture.records = [clone];
  expect([await names(), recorded()], 'one scrub has missed it').toEqual([['clone'], 1]);
  await fixture.store.remove('page', [{ generation: clone.root!.generation, index: clone.root!.sequence }]);
  await names();
  expect(recorded(), 'its map is unreadable').toBe(1);
  fixture.records = [];
  for (let run = 0; run < 2; run++) await names();
  expect(fixture.registry.damageEntries()).toEqual([]);
});

it('names the copy of an unhashed snapshot', async () => {
  const { clone } = await damagedImage();
  fixture.records = [{ ...clone, name: '/kept/1' }];
  await fixture.copySnapshot('copy', clone);
  expect(await names()).toEqual(['/demo/box/image', '/demo/box/copy']);
});

it.each(['wrong', null])('a download records a block that is %s, and an unhashed upload heals it', async (damage) => {
  const { block } = await damagedImage(damage);
  expect((await fixture.request('GET', 'image')).status).toBe(500);
  await expect.poll(recorded).toBe(1);
  await fixture.request('DELETE', 'image');
  await fixture.request('POST', '', undefined, UNHASHED);
  await fixture.put('other', Buffer.concat([IMAGE, Buffer.alloc(1)]));
  expect([await hashIn(block), recorded()]).toEqual([blockHash(IMAGE), 0]);
  expect((await fixture.record('other')).merkle).toBeUndefined();
});

it('never heals from a copy that is damaged itself', async () => {
  const { block } = await damagedImage();
  await fixture.put('other', Buffer.from('other'));
  const [copy] = await fixture.blocks('other');
  expect(await fixture.world.core.data.healer.heal(block, blockHash(IMAGE), copy!)).toBe(false);
  expect(await hashIn(block)).toBe(blockHash(Buffer.from('wrong')));
});

it.each(['write', 'record'])('the scrub finishes a healing whose %s has failed', async (step) => {
  const { block } = await damagedImage();
  const restore = vi.spyOn(fixture.store, 'restoreBlock');
  if (step === 'write') restore.mockImplementation(() => fail('no-space'));
  else fixture.onCommand = ({ type }) => (type === 'recordHealing' ? fail('timeout') : undefined);
  await fixture.put('image', IMAGE);
  expect([(await fixture.request('GET', 'image')).status, recorded()]).toEqual([200, 1]);
  restore.mockRestore();
  fixture.onCommand = () => undefined;
  await fixture.request('DELETE', 'image');
  expect([await names(), await hashIn(block), recorded()]).toEqual([[], blockHash(IMAGE), 0]);
});

it('an upload does not share a block that GC removes during its healing', async () => {
  const { block } = await damagedImage();
  fixture.onCommand = async ({ type }) => {
    if (type !== 'recordDamage') return;
    await fixture.request('DELETE', 'image');
    fixture.clock.advance(1);
    await fixture.index.tombstones.releaseData(fixture.clock.nowMs());
    await fixture.damage(block, null);
  };
  await fixture.put('other', IMAGE);
  await fixture.damage(block, null);
  expect((await fixture.request('GET', 'other')).body.equals(IMAGE)).toBe(true);
});

it('heals a snapshot, and corrects the hash of one that was hashed during the damage', async () => {
  const before = await fixture.snapshot('before', 512, BLOCK_BYTES, { 0: 'right' });
  const during = await fixture.snapshot('during', 512, BLOCK_BYTES, { 0: before.block(0) });
  const right = await fixture.hashesOf({ snapshotMap: before });
  await fixture.damage(before.block(0), 'wrong');
  await fixture.hashesOf({ snapshotMap: during });
  expect(await names()).toEqual(['before', 'during']);
  for (const content of ['right', 'wrong']) {
    await fixture.put(content, Buffer.from(content));
    expect([await names(), await hashIn(before.block(0))]).toEqual([[], right[0]]);
  }
  expect(await fixture.hashesOf({ snapshotMap: during })).toEqual(right);
});

it.each(['0.3.0', 'unhashed'])('keeps the block of an object (%s) on record until it is restored', async (kind) => {
  const content = Buffer.concat([IMAGE, IMAGE]);
  await fixture.request('POST', '', undefined, UNHASHED);
  const { block } = await damagedImage('wrong', () => fixture[kind === '0.3.0' ? 'putOld' : 'put']('image', content));
  await names();
  await fixture.put('other', content);
  expect(await names()).toEqual(['/demo/box/image', 'clone']);
  await fixture.damage(block, String(content));
  expect([await names(), recorded()]).toEqual([[], 0]);
});

it('does not overwrite a block with the content of a range that has several', async () => {
  const snapshotMap = await fixture.snapshot('small', 128 << 10, 64 << 10, { 0: String(IMAGE), 1: 'b' });
  await fixture.hashesOf({ snapshotMap });
  await fixture.damage(snapshotMap.block(1), 'x');
  await names();
  await fixture.put('copy', Buffer.from(`${IMAGE}b`));
  expect([await names(), recorded()]).toEqual([['small'], 2]);
  await fixture.damage(snapshotMap.block(1), 'b');
  expect([await names(), recorded()]).toEqual([[], 0]);
});

it.each(['0.3.0', 'unhashed'])('a snapshot hashed during the damage does not undo a restore (%s)', async (kind) => {
  const [right, wrong] = [Buffer.concat([IMAGE, Buffer.alloc(IMAGE.length)]), Buffer.alloc(IMAGE.length, 'wrong')];
  await fixture.put('export', wrong);
  await fixture.request('POST', '', undefined, UNHASHED);
  const put = () => fixture[kind === '0.3.0' ? 'putOld' : 'put']('image', right);
  const { block, clone } = await damagedImage(String(wrong), put);
  await fixture.hashesOf({ snapshotMap: clone });
  await names();
  await fixture.damage(block, String(IMAGE));
  expect([await names(), await hashIn(block)]).toEqual([[], blockHash(IMAGE)]);
});

it.each(['0.3.0', 'unhashed'])('does not undo the restore of an unrecorded block (%s)', async (kind) => {
  const wrong = Buffer.alloc(IMAGE.length, 'wrong');
  await fixture.put('export', wrong);
  await fixture.request('POST', '', undefined, UNHASHED);
  const right = Buffer.concat([IMAGE, Buffer.alloc(IMAGE.length)]);
  const put = () => fixture[kind === '0.3.0' ? 'putOld' : 'put']('image', right);
  const { block, clone } = await damagedImage(String(wrong), put);
  await fixture.hashesOf({ snapshotMap: clone });
  await fixture.damage(block, String(IMAGE));
  await names();
  await fixture.put('again', wrong);
  expect([await names(), await hashIn(block), recorded()]).toEqual([[], blockHash(IMAGE), 0]);
});

it('does not undo the restore of a block that was missing during a scrub', async () => {
  const wrong = Buffer.alloc(IMAGE.length, 'wrong');
  await fixture.put('export', wrong);
  const { block, clone } = await damagedImage(String(wrong), () => fixture.putOld('image', IMAGE));
  await fixture.hashesOf({ snapshotMap: clone });
  await fixture.damage(block, null);
  await names();
  await fixture.damage(block, String(IMAGE));
  expect([await names(), await hashIn(block)]).toEqual([[], blockHash(IMAGE)]);
});

it('does not erase a restored block that was empty when its snapshot was hashed', async () => {
  const snapshotMap = await fixture.snapshot('monday', BLOCK_BYTES + 512, BLOCK_BYTES, { 0: '', 1: '' });
  await fixture.hashesOf({ snapshotMap });
  await fixture.damage(snapshotMap.block(0), String(IMAGE));
  await names();
  expect([await names(), await hashIn(snapshotMap.block(0))]).toEqual([['monday'], blockHash(IMAGE)]);
});

it.each(['wrong', null])('names the clone of a replaced object whose conversion found it %s', async (damage) => {
  await damagedImage(damage, () => fixture.putOld('image', IMAGE));
  await expect(fixture.hashes('image')).rejects.toThrow();
  await fixture.put('image', IMAGE);
  expect(await names()).toEqual(['clone']);
});
