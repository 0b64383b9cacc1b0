/** Who pays for an upload by hashmap, and until when. */

import { describe, expect, it, vi } from 'vitest';
import { DEFAULT_ACCOUNT_LIMITS } from '../../../src/objects/core/limits.ts';
import { addToCount } from '../../../src/objects/index/account-counts.ts';
import { POSTED_MS } from '../../../src/objects/index/posted-blocks.ts';
import { quotaStatus } from '../../../src/objects/index.ts';
import { postedEntry, postedOf } from '../../../src/objects/posted-codec.ts';
import { BLOCK, hashmapOf, hashOf, newPithos } from './pithos.ts';
import type { WorldParts } from './world.ts';

const A = 'demo/box/a';
const PASS_MS = 10 * 60_000;
const data = (bytes: number, text: string) => Buffer.alloc(bytes, text);
const [OLD, NEW] = [data(60, 'old'), data(60, 'new')];
/** Each block ends with zeros, which are not posted. */
const sparse = (...blocks: Buffer[]) => ({ bytes: blocks.length * BLOCK, hashes: blocks.map(hashOf) });

/** The account `demo` has a quota of `bytes`. */
async function prepare(bytes: number | null = 100, parts: Partial<WorldParts> = {}) {
  const world = await newPithos(parts);
  const { objects, clock } = world;
  const setQuota = (bytes: number | null, account = 'demo') =>
    objects.changeAccount({ account, headers: {}, quota: { bytes } });
  await setQuota(bytes);
  const record = async (account = 'demo') => (await objects.look({ account, container: null, name: null })).account;
  return {
    ...world,
    setQuota,
    record,
    used: async (account = 'demo') => quotaStatus(await record(account)).usedBytes,
    /** An upload that is interrupted before its second hashmap. Returns the status of its block. */
    async begin(path: string, content: Buffer, client = world.anna) {
      expect(await client.putHashmap(path, hashmapOf(content))).toEqual([hashOf(content)]);
      return (await client.post(content)).status;
    },
    async maintain(ms = PASS_MS) {
      clock.advance(ms);
      while (await objects.sweep(2, clock.nowMs()));
    },
  };
}

describe('an upload by hashmap', () => {
  it.each([
    ['without versioning', [], 201],
    ['with versioning', ['true'], 413],
    ['with suspended versioning', ['true', 'false'], 201],
  ])('is charged net of what it frees, %s', async (_, settings, status) => {
    const { anna, used } = await prepare();
    await anna.request('PUT', A, {}, OLD);
    for (const each of settings) await anna.request('POST', 'demo/box', { 'x-versions-enabled': each });
    expect([await anna.upload(A, NEW), await used()]).toEqual([status, 60]);
  });

  it('frees no version that a suspension retains', async () => {
    const { anna } = await prepare();
    await anna.request('POST', 'demo/box', { 'x-versions-enabled': 'true' });
    await anna.request('PUT', A, {}, OLD);
    await anna.request('POST', 'demo/box', { 'x-versions-enabled': 'false' });
    expect(await anna.putHashmap(A, hashmapOf(NEW))).toBe(413);
  });

  it('is charged once, even if its block is repeated and the release after its commit is lost', async () => {
    const { anna, begin, used, objects } = await prepare();
    await anna.request('PUT', A, {}, OLD);
    const larger = data(100, 'larger');
    expect([await begin(A, larger), (await anna.post(larger)).status, await used()]).toEqual([202, 202, 100]);
    vi.spyOn(objects, 'takeBlocks').mockResolvedValue(null);
    expect([await anna.putHashmap(A, hashmapOf(larger)), await used()]).toEqual([201, 100]);
    const { container } = await objects.look({ account: 'demo', container: 'box', name: null });
    expect(container).not.toHaveProperty('postedBytes');
  });

  it("to a share is charged to the owner's account and container, not to the writer", async () => {
    const { anna, bob, begin, used, setQuota } = await prepare(null);
    await setQuota(0, 'other');
    await anna.request('POST', 'demo/box', { 'x-container-meta-quota-bytes': '100' });
    await anna.request('PUT', A, { 'x-object-sharing': 'write=other' }, '');
    expect([await begin(A, NEW, bob), await used(), await used('other')]).toEqual([202, 60, 0]);
    expect(await anna.putHashmap('demo/box/b', hashmapOf(OLD))).toBe(413);
    expect([await bob.putHashmap(A, hashmapOf(NEW)), await used()]).toEqual([201, 60]);
  });

  it.each([
    ['under another name', 'demo/box/renamed', NEW],
    ['with other content', A, OLD],
  ])('takes the place of an interrupted one %s', async (_, path, content) => {
    const { anna, begin, used, maintain } = await prepare();
    await begin(A, NEW);
    expect(await anna.upload(path, content)).toBe(201);
    await maintain();
    expect(await used()).toBe(60);
  });

  it.each([
    ['names', (at: number) => `${A}${at}`, 10, 100],
    ['contents for one name', () => A, 50, 10],
  ])('stays within the quota with fifty %s at once', async (_, pathOf, stored, bytes) => {
    const { anna, used } = await prepare();
    const statuses = await Promise.all(
      Array.from({ length: 50 }, (_, at) => anna.upload(pathOf(at), data(10, `${at}.`))),
    );
    expect([statuses.filter((status) => status === 201).length, await used()]).toEqual([stored, bytes]);
  });

  it('pays in full once the object that it replaces is deleted, or ends', async () => {
    const { anna, begin, used, maintain, count } = await prepare();
    for (const [path, content] of [
      [A, NEW],
      ['demo/box/b', data(60, 'b')],
    ] as const) {
      await anna.request('PUT', path, {}, OLD);
      await begin(path, content);
      await anna.request('DELETE', path);
    }
    await maintain();
    expect([await used(), count('n')]).toEqual([60, 1]);
  });

  it('pays for the block of an aborted upload that it keeps', async () => {
    const { anna, begin, used, maintain } = await prepare();
    await anna.putHashmap('demo/box/b', hashmapOf(NEW));
    await begin(A, NEW);
    await anna.request('DELETE', `${A}?hashmap`);
    await maintain();
    expect(await used()).toBe(60);
  });

  it('is not refused for another upload that waits for the same block', async () => {
    const { anna, setQuota, used } = await prepare(null);
    await anna.putHashmap(A, hashmapOf(NEW));
    await anna.putHashmap('demo/box/large', sparse(NEW));
    await setQuota(100);
    expect([(await anna.post(NEW)).status, await used()]).toEqual([202, 60]);
  });

  it('cannot hide a long block behind a short hashmap', async () => {
    const { anna } = await prepare();
    const long = data(101, 'long');
    await anna.putHashmap(A, { bytes: 1, hashes: [hashOf(long)] });
    expect((await anna.post(long)).status).toBe(413);
  });

  it('takes over the blocks of an old upload, which has no record', async () => {
    const { anna, used, count, record, objects, table } = await prepare(null);
    const hashmap = sparse(OLD, NEW);
    await anna.request('PUT', A, {}, data(50, 'replaced'));
    vi.spyOn(objects, 'admitPending').mockResolvedValueOnce({ tag: '' });
    vi.spyOn(objects, 'reserveBlocks').mockImplementationOnce((request) =>
      objects.posted.reserve({ ...request, pending: request.upload }),
    );
    await anna.putHashmap(A, hashmap);
    await anna.post(OLD);
    const keys = table.entries.map(({ key }) => key).filter((key) => key[0] === 'n'.charCodeAt(0));
    await objects.steps.run(null, keys, (step) => {
      for (const key of keys) step.put(postedEntry(key, { ...postedOf(step.get(key))!, isLimited: false }));
      addToCount(step, 'demo', 'postedHashes', -keys.length);
    });
    expect([await used(), count('i'), (await record())?.postedHashes]).toEqual([110, 0, undefined]);
    expect([await anna.putHashmap(A, hashmap), await used()]).toEqual([[hashOf(NEW)], 60]);
    await anna.post(NEW);
    expect([await anna.putHashmap(A, hashmap), await used()]).toEqual([201, 2 * BLOCK]);
    expect(await record()).not.toHaveProperty('postedHashes');
  });
});

describe('the charge of an upload ends', () => {
  type World = Awaited<ReturnType<typeof prepare>>;
  const retry = ({ bob }: World, headers = {}) => bob.putHashmap(A, hashmapOf(NEW), headers);
  const revoke = ({ anna }: World) => anna.request('POST', 'demo/box', { 'x-container-write': '' });
  const remove = async (client: World['anna'], path = `${A}?hashmap`) => (await client.request('DELETE', path)).status;

  it.each<[string, (world: World) => Promise<unknown>, unknown]>([
    ['a lower quota', (world) => world.setQuota(59).then(() => retry(world)), 413],
    ['a failed condition', (world) => retry(world, { 'if-match': 'other' }), 412],
    ['a revoked right', (world) => revoke(world).then(() => retry(world)), 403],
    ['an abort by its writer, who needs no right', (world) => revoke(world).then(() => remove(world.bob)), 204],
    ['an abort by an owner', ({ anna }) => remove(anna), 204],
    ['its container', ({ anna }) => remove(anna, 'demo/box'), 204],
    ['its expiry', ({ maintain }) => maintain(POSTED_MS), undefined],
  ])('with %s', async (_, end, result) => {
    const world = await prepare();
    const { anna, bob, carl, used, count } = world;
    await anna.request('POST', 'demo/box', { 'x-container-write': 'other,demo:carl' });
    await world.begin(A, NEW, bob);
    expect([await remove(carl), await used()]).toEqual([204, 60]);
    expect([await end(world), await used(), await used('other')]).toEqual([result, 0, 0]);
    await world.collectNow();
    expect(world.blockCount()).toBe(0);
    await world.maintain(POSTED_MS);
    expect([count('i'), count('n'), (await world.record())?.openUploads]).toEqual([0, 0, undefined]);
  });

  it('with a quota that is lowered just before its commit', async () => {
    const { anna, begin, used, objects, setQuota } = await prepare();
    await begin(A, NEW);
    const commit = objects.commit.bind(objects);
    vi.spyOn(objects, 'commit').mockImplementation((request) => setQuota(59).then(() => commit(request)));
    expect([await anna.putHashmap(A, hashmapOf(NEW)), await used()]).toEqual([413, 0]);
  });

  it('with the first block that is refused, and later blocks add none', async () => {
    const { anna, used } = await prepare(3 * BLOCK);
    const last = data(60, 'last');
    await anna.putHashmap(A, sparse(OLD, NEW, last));
    await anna.post(OLD);
    await anna.request('PUT', 'demo/box/b', {}, 'b');
    expect([(await anna.post(NEW)).status, (await anna.post(last)).status, await used()]).toEqual([413, 413, 1]);
  });

  it('for blocks that preceded a refused hashmap', async () => {
    const { anna, used } = await prepare(100);
    await anna.post(NEW);
    expect([await anna.putHashmap(A, sparse(NEW)), await used()]).toEqual([413, 0]);
  });
});

it('lists open uploads to owners, and an abort leaves the object', async () => {
  const { anna, carl, begin } = await prepare();
  await anna.request('POST', 'demo/box', { 'x-container-read': 'demo:carl' });
  await anna.request('PUT', A, {}, 'before');
  await begin(A, NEW);
  const rows = JSON.parse(await anna.read('demo/box?hashmap'));
  expect(rows).toMatchObject([{ name: 'a', user: 'demo:anna', bytes: 60, charged_bytes: 54 }]);
  expect(await anna.read(`demo/box?hashmap&marker=${rows[0].marker}`)).toBe('[]');
  expect((await carl.request('GET', 'demo/box?hashmap')).status).toBe(403);
  await anna.request('DELETE', `${A}?hashmap`);
  expect([await anna.read('demo/box?hashmap'), await anna.read(A)]).toEqual(['[]', 'before']);
  expect([(await anna.post(NEW)).status, await anna.upload(A, NEW)]).toEqual([403, 201]);
});

it('lets a member post only what it may store', async () => {
  const { anna, carl, used } = await prepare(200);
  expect(await carl.post(NEW, 'demo/box')).toMatchObject({ status: 403, wasBodyRead: false });
  await anna.request('PUT', A, { 'x-object-sharing': 'write=demo:carl' }, '');
  expect([await carl.upload(A, NEW), (await carl.post(OLD, 'demo/box')).status, await used()]).toEqual([201, 403, 60]);
  await anna.request('POST', 'demo/box', { 'x-container-write': 'demo:carl' });
  expect((await carl.post(OLD, 'demo/box')).status).toBe(202);
});

it('limits the open uploads and the posted hashes of an account', async () => {
  const limits = { ...DEFAULT_ACCOUNT_LIMITS, openUploads: 2, postedHashes: 3 };
  const { anna, bob, count, maintain } = await prepare(null, { limits });
  const hashmap = (names: string) => sparse(...[...names].map((name) => data(1, name)));
  expect([await anna.putHashmap(A, hashmap('abcd')), count('n')]).toEqual([403, 0]);
  for (const path of [A, A, 'demo/box/b']) expect(await anna.putHashmap(path, hashmap('abc'))).toHaveLength(3);
  expect([await anna.putHashmap('demo/box/c', hashmap('a')), (await anna.post(NEW)).status]).toEqual([403, 403]);
  expect(await bob.upload('other/box/a', NEW)).toBe(201);
  for (const path of [A, 'demo/box/b']) await anna.request('DELETE', `${path}?hashmap`);
  await maintain();
  for (const name of 'vwxyz') expect(await anna.upload(A, data(1, name))).toBe(201);
});
