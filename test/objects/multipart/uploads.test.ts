/** Multipart uploads in the object core: content, races, quotas and cleanup. */
import { beforeEach, describe, expect, it } from 'vitest';
import { ArchipelagoError } from '../../../src/base/index.ts';
import { blockHash } from '../../../src/objects/core/hashes.ts';
import { BLOCK_BYTES } from '../../../src/objects/core/pieces.ts';
import { scanContents } from '../../../src/objects/index/content-scan.ts';
import { ABANDONED_MS } from '../../../src/objects/index/multipart/upload-cleanup.ts';
import { TOMBSTONE_MS } from '../../../src/objects/index/tombstones.ts';
import { objectParts, quotaStatus } from '../../../src/objects/index.ts';
import { longOnly } from '../../support/long-only.ts';
import { collect, keyOf, MIB, StoreFixture } from '../scrub/store.ts';
import { beforeCall, content, maintain, md5, outcomeOf, Upload } from './fixture.ts';

const PASS_MS = 10 * 60_000;
const FIVE = content(5 * MIB, 'five');
const SMALL = content(100_000, 'small');
const OTHER = content(200_000, 'other');

let store: StoreFixture;
beforeEach(async () => {
  store = await StoreFixture.create();
});

const read = async (name: string) => md5((await store.request('GET', name)).body);
const usedBytes = async () => quotaStatus((await store.index.look(keyOf('x'))).account).usedBytes;
const leftovers = () => [...'efghltu'].filter((letter) => store.entries(letter).length > 0);
const partSizes = async (name: string, first = 1) =>
  (await collect(objectParts(store.index, await store.record(name), first))).map(({ size }) => size);

describe('the content of a multipart object', () => {
  it('is even with parts of 8 MiB, and shares its blocks with the same upload by Swift', async () => {
    const bodies = [content(8 * MIB, 'first'), SMALL];
    await store.put('swift', Buffer.concat(bodies));
    const upload = await Upload.create(store, 's3', bodies);
    store.reads = 0;
    const { etag } = await upload.complete();
    expect(store.reads).toBe(0);
    expect(etag).toBe(`${md5(Buffer.from(bodies.map(md5).join(''), 'hex'))}-2`);
    const { merkle } = await store.record('swift');
    expect(await store.record('s3')).toMatchObject({ merkle, etag, headers: { 'x-object-meta-colour': 'blue' } });
    expect(await store.blocks('s3')).toEqual(await store.blocks('swift'));
  });

  longOnly(it)('is read, hashed, copied and deleted by Swift if it is uneven, and leaves nothing behind', async () => {
    const upload = await Upload.create(store, 'a', [FIVE, OTHER, content(33 * MIB, 'list')]);
    await upload.put(2, content(33 * MIB, 'replaced'));
    await upload.put(2, OTHER);
    await upload.put(9, SMALL);
    await upload.complete({}, [1, 3, 9]);
    await maintain(store, PASS_MS);
    expect(store.entries('e')).toEqual([]);
    const whole = Buffer.concat([FIVE, content(33 * MIB, 'list'), SMALL]);
    expect((await store.record('a')).merkle).toBeUndefined();
    expect((await store.hashes('a'))[1]).toBe(blockHash(whole.subarray(BLOCK_BYTES, 2 * BLOCK_BYTES)));
    await store.put('b', undefined, { 'x-copy-from': 'box/a' });
    await store.request('DELETE', 'a');
    await maintain(store, TOMBSTONE_MS + 1);
    expect(await read('b')).toBe(md5(whole));
    expect(await partSizes('b')).toEqual([5 * MIB, 33 * MIB, SMALL.length]);
    expect(await usedBytes()).toBe(whole.length);
    await store.request('DELETE', 'b');
    await maintain(store, TOMBSTONE_MS + 1);
    expect(leftovers()).toEqual([]);
  });

  it('keeps its parts when a hashmap request converts it, also with an empty last part', async () => {
    await store.request('POST', '', undefined, { 'x-container-policy-deduplication': 'none' });
    await (
      await Upload.create(store, 'a', [content(4 * MIB + 4 * MIB, 'a').fill(0, BLOCK_BYTES), Buffer.alloc(0)])
    ).complete();
    expect((await store.record('a')).merkle).toBeUndefined();
    await store.hashes('a');
    expect((await store.record('a')).merkle).toBeDefined();
    expect([await partSizes('a'), await partSizes('a', 2), await partSizes('a', 3)]).toEqual([[8 * MIB, 0], [0], []]);
  });
});

describe('a completion', () => {
  beforeEach(() => store.request('POST', '', undefined, { 'x-versions-enabled': 'true' }));
  const versions = async () => {
    const { container } = await store.index.look(keyOf('a'));
    return container!.objects + (container!.versions ?? 0);
  };

  it('gives one version and one result, however often and concurrently it is sent', async () => {
    const upload = await Upload.create(store, 'a', [SMALL]);
    const [first, second] = await Promise.all([1, 2].map(() => upload.complete({ noneMatch: ['*'] })));
    await store.put('a', OTHER);
    await maintain(store, PASS_MS);
    expect([second, await upload.complete({ noneMatch: ['*'] })]).toEqual([first, first]);
    expect([await versions(), await read('a')]).toEqual([2, md5(OTHER)]);
    expect(await outcomeOf(upload.abort())).toBe('no-upload');
    upload.parts.set(1, md5(OTHER));
    expect(await outcomeOf(upload.complete())).toBe('no-upload');
  });

  it.each(['partContents', 'commit'] as const)('notices what has happened before its call %s', async (call) => {
    const race = async (interfere: (upload: Upload) => Promise<unknown>) => {
      const upload = await Upload.create(store, 'a', [SMALL]);
      beforeCall(store, call, () =>
        interfere(upload)
          .then(() => maintain(store, 0))
          .then(() => store.index.uploadCleanup.clearEnded()),
      );
      return outcomeOf(upload.complete());
    };
    expect(await race((upload) => upload.put(1, content(SMALL.length, 'same size')))).toBe('bad-part');
    expect(await race((upload) => upload.abort())).toBe('no-upload');
    expect(await versions()).toBe(0);
    expect(await race((upload) => upload.put(1, SMALL))).toBe('done');
    expect(await race((upload) => upload.put(2, OTHER))).toBe('done');
    expect(await race((upload) => upload.complete())).toBe('done');
    expect([await versions(), await read('a'), await usedBytes()]).toEqual([3, md5(SMALL), 4 * SMALL.length]);
  });

  it('judges its conditions in the step that commits, and leaves the upload intact if they fail', async () => {
    const upload = await Upload.create(store, 'a', [SMALL]);
    beforeCall(store, 'commit', () => store.put('a', OTHER));
    expect(await outcomeOf(upload.complete({ noneMatch: ['*'] }))).toBe('unmet');
    await upload.complete({ match: [md5(OTHER)] });
    expect(await read('a')).toBe(md5(SMALL));
  });

  it('refuses a part that commits after it', async () => {
    const upload = await Upload.create(store, 'a', [SMALL]);
    beforeCall(store, 'commitPart', () => upload.complete());
    expect(await outcomeOf(upload.put(1, OTHER))).toBe('no-upload');
    expect([await read('a'), await usedBytes()]).toEqual([md5(SMALL), SMALL.length]);
  });
});

describe('a part copy', () => {
  const SOURCE = content(9 * MIB, 'source');
  const blocksOfCopy = async (...args: Parameters<Upload['copy']>) => {
    // A part may refer to blocks of its own generation without a holder.
    await store.world.core.data.retireSharedGeneration();
    const upload = await Upload.create(store, 'copy');
    await upload.copy(...args);
    await upload.complete();
    return store.blocks('copy');
  };
  // Otherwise a part that is written again would share the blocks too.
  beforeEach(() => store.request('POST', '', undefined, { 'x-container-policy-deduplication': 'none' }));

  it('shares whole pieces of an object, an old version and a large object, and writes other ranges', async () => {
    await store.request('POST', '', undefined, { 'x-versions-enabled': 'true' });
    await store.put('source', SOURCE);
    const [{ version }, blocks] = [await store.record('source'), await store.blocks('source')];
    const range = { start: BLOCK_BYTES, end: SOURCE.length };
    expect(await blocksOfCopy(1, 'source', range)).toEqual(blocks.slice(1));
    await store.put('large', Buffer.alloc(0), { 'x-object-manifest': 'box/source' });
    expect(await blocksOfCopy(1, 'large', range)).toEqual(blocks.slice(1));
    expect(await blocksOfCopy(1, 'source', { start: 0, end: MIB + 3 })).not.toContainEqual(blocks[0]);
    expect(await read('copy')).toBe(md5(SOURCE.subarray(0, MIB + 3)));
    await store.put('source', OTHER);
    expect(await blocksOfCopy(1, 'source', range, version)).toEqual(blocks.slice(1));
    expect(await read('copy')).toBe(md5(SOURCE.subarray(BLOCK_BYTES)));
  });

  it('does not read a whole source whose MD5 is known', async () => {
    await store.put('source', SMALL);
    const upload = await Upload.create(store, 'copy');
    store.reads = 0;
    await upload.copy(1, 'source');
    expect([store.reads, upload.parts.get(1)]).toEqual([0, md5(SMALL)]);
  });

  it('writes the data if the source is deleted before the part commits, or is of version 0.3.0', async () => {
    await store.put('source', SMALL);
    const blocks = await store.blocks('source');
    beforeCall(store, 'commitPart', () => store.request('DELETE', 'source'));
    expect(await blocksOfCopy(1, 'source')).not.toEqual(blocks);
    expect(await read('copy')).toBe(md5(SMALL));
    await store.putOld('old', OTHER);
    await blocksOfCopy(1, 'old');
    expect(await read('copy')).toBe(md5(OTHER));
  });
});

describe('an unfinished upload', () => {
  it.each(['account', 'container'])('counts once towards the quota of its %s', async (level) => {
    const bytes = 2.5 * SMALL.length;
    if (level === 'account') await store.index.changeAccount({ account: 'demo', headers: {}, quota: { bytes } });
    else await store.request('POST', '', undefined, { 'x-container-meta-quota-bytes': String(bytes) });
    const [upload, other] = [await Upload.create(store, 'a'), await Upload.create(store, 'b')];
    const outcomes = await Promise.all([1, 2, 3, 4].map((number) => outcomeOf(other.put(number, SMALL))));
    expect(outcomes.toSorted()).toEqual(['done', 'done', 'over-quota', 'over-quota']);
    expect((await store.request('PUT', 'c', SMALL)).status).toBe(413);
    expect(await outcomeOf(upload.put(1, SMALL, null))).toBe('over-quota');
    await other.abort();
    await upload.put(1, SMALL);
    await upload.put(1, OTHER);
    expect(await usedBytes()).toBe(OTHER.length);
    await upload.complete();
    expect(await usedBytes()).toBe(OTHER.length);
  });

  it('ends 7 days after its last part', async () => {
    const uploads = await Promise.all([...'abcde'].map((name) => Upload.create(store, name, [SMALL])));
    await maintain(store, ABANDONED_MS - PASS_MS);
    await uploads[2]!.put(2, OTHER);
    await maintain(store, PASS_MS);
    const outcomes = await Promise.all(uploads.map((upload) => outcomeOf(upload.open())));
    expect(outcomes).toEqual(['no-upload', 'no-upload', 'done', 'no-upload', 'no-upload']);
    expect(await usedBytes()).toBe(SMALL.length + OTHER.length);
    await maintain(store, ABANDONED_MS);
    expect([leftovers(), await usedBytes()]).toEqual([[], 0]);
  });

  it('ends with its container, also on a full store, but not if the container has objects', async () => {
    const [upload, completed] = [await Upload.create(store, 'a', [SMALL]), await Upload.create(store, 'b', [SMALL])];
    await completed.complete();
    store.fill(new ArchipelagoError('no-space', 'full'));
    expect((await store.request('DELETE', '')).status).toBe(409);
    expect(await outcomeOf(upload.open())).toBe('done');
    await store.request('DELETE', 'b');
    expect((await store.request('DELETE', '')).status).toBe(204);
    Object.assign(store.index.options, { admit: undefined });
    await maintain(store, 1);
    await store.put('');
    expect([await outcomeOf(upload.open()), await outcomeOf(completed.complete())]).toEqual(['no-upload', 'no-upload']);
    await maintain(store, TOMBSTONE_MS + 1);
    expect([leftovers(), await usedBytes()]).toEqual([[], 0]);
  });

  it('has its parts scanned for the scrub until it ends', async () => {
    const upload = await Upload.create(store, 'a', [SMALL]);
    const scan = async () => (await scanContents(store.world.table, 0, { from: '', limit: 10 })).contents;
    expect(await scan()).toMatchObject([
      { name: 'a', part: { id: upload.id, number: 1 }, record: { size: SMALL.length } },
    ]);
    await upload.abort();
    expect(await scan()).toEqual([]);
  });
});
