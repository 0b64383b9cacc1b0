import { describe, expect, it, vi } from 'vitest';
import { ArchipelagoError } from '../../../src/base/index.ts';
import { ZERO_HASH } from '../../../src/objects/core/pieces.ts';
import { POSTED_MS } from '../../../src/objects/index/posted-blocks.ts';
import { MAX_HASHES, REVOCATION_MS } from '../../../src/objects/index.ts';
import { settle } from '../../objects/support.ts';
import { longOnly } from '../../support/long-only.ts';
import { BLOCK, hashmapOf, hashOf, newPithos } from './pithos.ts';

/** The hash index has blocks of this size. */
const indexed = (text: string) => Buffer.alloc(64 << 10, text);
const SECRET = indexed('secret');
const SMALL = Buffer.from('too small for the hash index');
const missing = (content: Buffer) => hashmapOf(content).hashes;

describe('a hashmap', () => {
  it('creates an object from the posted blocks, and is returned for it', async () => {
    const { anna } = await newPithos();
    const sparse = Buffer.alloc(BLOCK);
    sparse.write('after a megabyte of zeros', (1 << 20) + 5);
    const content = Buffer.concat([sparse, Buffer.alloc(BLOCK), Buffer.from('tail\0\0')]);
    const hashmap = hashmapOf(content);
    expect(await anna.putHashmap('demo/box/a.txt', hashmap)).toEqual([hashmap.hashes[0], hashmap.hashes[2]]);
    const posted = await anna.post(content, 'other/absent');
    expect([posted.status, JSON.parse(String(posted.body))]).toEqual([202, hashmap.hashes]);
    expect(await anna.putHashmap('demo/box/a.txt', hashmap, { 'x-object-meta-colour': 'red' })).toBe(201);
    expect((await anna.request('GET', 'demo/box/a.txt')).body.equals(content)).toBe(true);
    const { body, headers } = await anna.request('GET', 'demo/box/a.txt?hashmap&format=json', { range: 'bytes=0-1' });
    expect(JSON.parse(String(body))).toEqual({ block_size: BLOCK, block_hash: 'sha256', ...hashmap });
    expect(headers).toMatchObject({
      etag: `"${String(headers['x-object-hash']).slice(0, 32)}-3"`,
      'x-object-meta-colour': 'red',
    });
    expect((await anna.request('GET', 'demo/box/a.txt?hashmap', { 'if-match': 'other' })).status).toBe(412);
    expect((await anna.request('HEAD', 'demo/box/a.txt')).headers['content-type']).toBe('text/plain');
  });

  it('reads a repeated block once, and nothing while a block is missing', async () => {
    const { anna, blockStore } = await newPithos();
    await anna.post(SMALL);
    const reads = vi.spyOn(blockStore, 'immutableObject');
    const hashes = Array.from({ length: 300 }, () => hashOf(SMALL));
    expect(await anna.putHashmap('demo/box/a', { bytes: 301 * BLOCK, hashes: [...hashes, hashOf(SECRET)] })).toEqual(
      missing(SECRET),
    );
    expect(reads).not.toHaveBeenCalled();
    expect(await anna.putHashmap('demo/box/a', { bytes: 300 * BLOCK, hashes })).toBe(201);
    expect(reads.mock.calls.length).toBeLessThanOrEqual(BLOCK >> 20);
    const range = { range: `bytes=${299 * BLOCK}-${299 * BLOCK + SMALL.byteLength}` };
    expect(String((await anna.request('GET', 'demo/box/a', range)).body)).toBe(`${SMALL}\0`);
  });

  it.each<[string, object | string, number, Record<string, string>?]>([
    ['no JSON', '{', 400],
    ['no length', { hashes: [] }, 400],
    ['a short hash', { bytes: 1, hashes: ['ab'] }, 400],
    ['another block size', { ...hashmapOf(SMALL), block_size: 1024 }, 400],
    ['too few hashes', { bytes: BLOCK + 1, hashes: missing(SMALL) }, 400],
    ['too many hashes', { bytes: 1, hashes: [ZERO_HASH, ZERO_HASH] }, 400],
    ['a length that cuts its block', { bytes: SMALL.byteLength - 1, hashes: missing(SMALL) }, 400],
    ['a body above the limit', '', 413, { 'content-length': String(100 * MAX_HASHES) }],
    ['a wrong ETag', hashmapOf(SMALL), 422, { etag: 'ab'.repeat(16) }],
    ['a failing condition', hashmapOf(SMALL), 412, { 'if-none-match': '*' }],
  ])('with %s changes nothing', async (_, hashmap, status, headers = {}) => {
    const { anna } = await newPithos();
    await anna.request('PUT', 'demo/box/a', {}, 'before');
    await anna.post(SMALL);
    const body = typeof hashmap === 'string' ? hashmap : JSON.stringify(hashmap);
    expect((await anna.request('PUT', 'demo/box/a?hashmap', headers, body)).status).toBe(status);
    expect(await anna.read('demo/box/a')).toBe('before');
    expect(await anna.putHashmap('demo/box/b', hashmapOf(SMALL))).toBe(201);
  });

  it.each([[[]], [[ZERO_HASH]]])('describes an empty object as %j', async (hashes) => {
    const { anna } = await newPithos();
    expect(await anna.putHashmap('demo/box/a', { bytes: 0, hashes })).toBe(201);
    expect(JSON.parse(await anna.read('demo/box/a?hashmap'))).toMatchObject({ bytes: 0, hashes: [] });
  });

  longOnly(it)('is refused while the account has two long ones in flight', async () => {
    const { anna, bob, table } = await newPithos();
    const long = { bytes: 4000 * BLOCK, hashes: Array.from({ length: 4000 }, () => ZERO_HASH) };
    const { promise, resolve } = Promise.withResolvers<void>();
    table.delay = () => promise;
    const admitted = [anna.putHashmap('demo/box/a', long), anna.putHashmap('demo/box/b', long)];
    await settle();
    expect(await anna.putHashmap('demo/box/c', long)).toBe(503);
    admitted.push(bob.putHashmap('other/box/a', long));
    resolve();
    expect(await Promise.all(admitted)).toEqual([201, 201, 201]);
    expect(await anna.putHashmap('demo/box/c', long)).toBe(201);
  });

  it('begins with blanks while the server computes it', async () => {
    const { anna, clock, core } = await newPithos();
    const { promise, resolve } = Promise.withResolvers<void>();
    vi.spyOn(core.data.hashmaps, 'of').mockImplementation(async function* () {
      await promise;
      yield ZERO_HASH;
    });
    const response = anna.read('demo/snapshots/monday?hashmap');
    for (let waits = 0; waits < 2; waits++) await settle().then(() => clock.advance(5000));
    await settle().then(resolve);
    expect(await response).toMatch(/^ {2}\{.*\}$/);
  });
});

describe('knowing a hash', () => {
  it("gives an owner the account's blocks, and another account or a member none", async () => {
    const { anna, bob, carl, dora } = await newPithos();
    await anna.request('PUT', 'demo/box/secret', {}, SECRET);
    await anna.post(SMALL);
    await anna.request('PUT', 'demo/inbox', { 'x-container-write': 'demo:carl,other' });
    const hashes = [hashOf(SECRET), ZERO_HASH, hashOf(SMALL), hashOf(Buffer.from('stored nowhere'))];
    const hashmap = { bytes: 4 * BLOCK, hashes };
    for (const [client, path] of [
      [bob, 'other/box/a'],
      [bob, 'demo/inbox/a'],
      [carl, 'demo/inbox/a'],
    ] as const)
      for (let repeats = 0; repeats < 2; repeats++)
        expect(await client.putHashmap(path, hashmap)).toEqual(hashes.filter((hash) => hash !== ZERO_HASH));
    expect(await dora.putHashmap('demo/box/a', hashmap)).toEqual(hashes.slice(2));
    expect(await carl.upload('demo/inbox/a', SECRET)).toBe(201);
  });

  it('gives the blocks of the replaced object only to a client that may read it', async () => {
    const { anna, bob, anonymous } = await newPithos();
    await anna.request('PUT', 'demo/box', { 'x-container-write': 'other' });
    await anna.request('PUT', 'demo/box/a', {}, SMALL);
    expect(await bob.putHashmap('demo/box/a', hashmapOf(SMALL))).toEqual(missing(SMALL));
    await anna.request('PUT', 'demo/box', { 'x-container-read': 'other' });
    expect(await bob.putHashmap('demo/box/a', hashmapOf(SMALL))).toBe(201);
    expect((await anonymous.post(SMALL, 'demo/box')).status).toBe(401);
  });

  it('gives a sharee the blocks of the shared object that it replaces, and no others', async () => {
    const { anna, bob } = await newPithos();
    await anna.request('PUT', 'demo/box/private', {}, SECRET);
    await anna.request('PUT', 'demo/box/a', { 'x-object-sharing': 'write=other' }, SMALL);
    expect(await bob.putHashmap('demo/box/a', hashmapOf(SECRET))).toEqual(missing(SECRET));
    expect(await bob.putHashmap('demo/box/a', hashmapOf(SMALL))).toBe(201);
    expect((await bob.request('GET', 'demo/box/private?hashmap')).status).toBe(403);
  });

  it('gives nothing to a temporary URL', async () => {
    const { anna, anonymous, signedPut } = await newPithos();
    await anna.request('PUT', 'demo/box/a', {}, SECRET);
    const path = `${await signedPut('demo/box/a')}&hashmap`;
    expect((await anonymous.request('PUT', path, {}, JSON.stringify(hashmapOf(SECRET)))).status).toBe(403);
  });

  it('gives a new user with the same name none of the posted blocks', async () => {
    const { carl, anna, signIn, clock } = await newPithos();
    await anna.request('PUT', 'demo/box', { 'x-container-write': 'demo:carl' });
    await carl.post(SMALL);
    clock.advance(REVOCATION_MS + 1);
    const successor = await signIn('demo:carl', 'member');
    expect(await successor.putHashmap('demo/box/a', hashmapOf(SMALL))).toEqual(missing(SMALL));
  });

  it("gives the account's next tenant none of the blocks that tombstones keep, until it uploads them", async () => {
    const { anna, objects, count } = await newPithos();
    await anna.request('PUT', 'demo/box/a', {}, SECRET);
    await anna.request('DELETE', 'demo/box/a');
    await anna.post(SMALL);
    await objects.endTenancy({ account: 'demo' });
    expect([count('h'), count('n')]).toEqual([1, 0]);
    expect(await anna.putHashmap('demo/box/a', hashmapOf(SECRET))).toEqual(missing(SECRET));
    await anna.request('PUT', 'demo/box/b', {}, SECRET);
    expect(await anna.putHashmap('demo/box/a', hashmapOf(SECRET))).toBe(201);
  });

  it('gives the next tenant nothing of an upload that was in flight when the tenancy ended', async () => {
    const { anna, objects } = await newPithos();
    await anna.request('PUT', 'demo/box/secret', {}, SECRET);
    const append = objects.appendPieces;
    vi.spyOn(objects, 'appendPieces').mockImplementation((request) =>
      objects.endTenancy({ account: 'demo' }).then(() => append(request)),
    );
    const hashes = [hashOf(SECRET), ...Array.from({ length: 8 }, () => ZERO_HASH)];
    expect(await anna.putHashmap('demo/box/a', { bytes: 9 * BLOCK, hashes })).toBe(503);
    const uploader = { account: 'demo', user: 'successor' };
    expect(await objects.findHashes({ uploader, usesIndex: true, hashes: missing(SECRET) })).toMatchObject([
      { indexed: null },
    ]);
  });
});

describe('a posted block', () => {
  it('serves concurrent uploads through `gc run --now`, and goes with the last object', async () => {
    const { anna, collectNow, blockCount } = await newPithos();
    const hashmap = hashmapOf(SMALL);
    for (const name of 'ab') expect(await anna.putHashmap(`demo/box/${name}`, hashmap)).toEqual(missing(SMALL));
    await Promise.all([anna.post(SMALL), anna.post(SMALL)]);
    for (const name of 'ab') {
      await collectNow();
      expect(await anna.putHashmap(`demo/box/${name}`, hashmap)).toBe(201);
      expect(await anna.read(`demo/box/${name}`)).toBe(String(SMALL));
      await anna.request('DELETE', `demo/box/${name}`);
    }
    await collectNow();
    expect(blockCount()).toBe(0);
  });

  it('and a block that a 409 has found stay for 24 hours', async () => {
    const { anna, objects, clock, collectNow, blockCount, count } = await newPithos();
    await anna.request('PUT', 'demo/box/old', {}, SECRET);
    const hashmap = { bytes: 3 * BLOCK, hashes: [SECRET, SMALL, indexed('never posted')].map(hashOf) };
    expect(await anna.putHashmap('demo/box/new', hashmap)).toEqual(hashmap.hashes.slice(1));
    await anna.post(SMALL);
    await anna.request('DELETE', 'demo/box/old');
    await collectNow();
    const sweepAfter = async (ms: number) => {
      clock.advance(ms);
      while (await objects.sweep(2, clock.nowMs()));
    };
    await sweepAfter(POSTED_MS - 1000);
    expect([count('n'), blockCount()]).toEqual([3, 2]);
    await sweepAfter(3_600_000);
    expect([count('n'), blockCount()]).toEqual([0, 0]);
    expect((await objects.look({ account: 'demo', container: null, name: null })).account?.postedBytes).toBeUndefined();
  });

  it('shares the block of another account', async () => {
    const { anna, bob, blockCount } = await newPithos();
    await anna.request('PUT', 'demo/box/a', {}, SECRET);
    expect(await bob.upload('other/box/a', SECRET)).toBe(201);
    expect(blockCount()).toBe(1);
  });

  it('counts towards the quota until an object takes it, and never twice', async () => {
    const { anna, objects } = await newPithos();
    await objects.changeAccount({ account: 'demo', headers: {}, quota: { bytes: 100 } });
    const [first, second] = [Buffer.alloc(60, 'a'), Buffer.alloc(40, 'b')];
    expect(await anna.putHashmap('demo/box/a', { bytes: 101, hashes: missing(first) })).toBe(413);
    expect((await anna.post(first)).status).toBe(202);
    expect((await anna.post(Buffer.alloc(41, 'c'))).status).toBe(413);
    expect((await anna.request('PUT', 'demo/box/b', {}, Buffer.alloc(41))).status).toBe(413);
    expect(await anna.putHashmap('demo/box/a', hashmapOf(first))).toBe(201);
    expect(await anna.putHashmap('demo/box/b', hashmapOf(first))).toBe(413);
    expect(await anna.upload('demo/box/b', second)).toBe(201);
  });
});

describe('a damaged block', () => {
  it.each(['flipped', 'lost'] as const)('that is %s goes into the 409, and posting it repairs', async (kind) => {
    const { anna, bob, damageBlocks, core } = await newPithos();
    await anna.request('PUT', 'demo/box/a', {}, SECRET);
    await bob.request('PUT', 'other/box/a', {}, SECRET);
    await anna.post(SMALL);
    await damageBlocks(kind);
    const hashmap = { bytes: 2 * BLOCK, hashes: [SECRET, SMALL].map(hashOf) };
    expect(await anna.putHashmap('demo/box/b', hashmap)).toEqual(hashmap.hashes);
    expect(core.data.reader.mismatches).toBe(2);
    expect(await bob.upload('other/box/a', SECRET)).toBe(201);
    expect([await bob.read('other/box/a'), await anna.read('demo/box/a')]).toEqual([String(SECRET), String(SECRET)]);
  });

  it('or page in the replaced object does not prevent its repair', async () => {
    const { anna, table } = await newPithos();
    const hashmap = { bytes: 9 * BLOCK, hashes: [...Array.from({ length: 8 }, () => ZERO_HASH), hashOf(SMALL)] };
    await anna.post(SMALL);
    await anna.putHashmap('demo/box/a', hashmap);
    const pages = table.entries.filter(({ key, blocks }) => String(key).startsWith('l') && blocks.length > 0);
    await table.change([], () => ({ result: null, put: [], remove: pages.map(({ key }) => key) }));
    expect([pages.length, await anna.putHashmap('demo/box/a', hashmap)]).toEqual([1, 201]);
  });

  it('of a failing store is not forgotten', async () => {
    const { anna, blockStore } = await newPithos();
    await anna.post(SMALL);
    vi.spyOn(blockStore, 'immutableObject').mockImplementationOnce(() => {
      throw new ArchipelagoError('timeout', 'planted');
    });
    expect(await anna.putHashmap('demo/box/a', hashmapOf(SMALL))).toBe(503);
    expect(await anna.putHashmap('demo/box/a', hashmapOf(SMALL))).toBe(201);
  });
});
