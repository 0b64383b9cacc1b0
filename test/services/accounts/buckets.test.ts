/** The listings of buckets and objects in the admin API. */
import { expect, it } from 'vitest';
import { SortedTable } from '../../../chaos/fixtures/sorted-table.ts';
import { objectKey } from '../../../src/objects/core/keys.ts';
import { newAccountCluster } from './account-cluster.ts';

const account = 'demo';
const bucket = 'box';
const upload = (name: string, headers = {}) => ({
  method: 'PUT',
  path: `demo/box/${encodeURIComponent(name)}`,
  body: '12345',
  headers,
});

async function setUp(...uploads: ReturnType<typeof upload>[]) {
  const cluster = await newAccountCluster();
  const buckets = ['box', 'box2', 'images'].map((name) => ({ method: 'PUT', path: `demo/${name}` }));
  await cluster.store(await cluster.addUser('demo:anna'), ...buckets, ...uploads);
  async function pages(query: { limit: number; prefix?: string; delimiter?: string }) {
    const names: string[][] = [];
    for (let after: string | null = ''; after !== null; ) {
      const page: { entries: { name: string }[]; next: string | null } = await cluster.admin.request('listObjects', {
        account,
        query: { bucket, after, ...query },
      });
      names.push(page.entries.map(({ name }) => name));
      after = page.next;
    }
    return names;
  }
  return { ...cluster, pages };
}

it('lists each name once, whatever the size of the pages', async () => {
  const names = [' <b>', '%2F', 'a', 'a/', 'a//x', 'a/b/c', 'a/d', 'a0', 'line\nbreak', '\uffee', '💾/x'];
  const { admin, pages } = await setUp(...names.map((name) => upload(name)));
  for (const limit of [1, 2, 3, 400]) {
    expect((await pages({ limit })).flat()).toEqual(names);
    expect((await pages({ limit, delimiter: '/' })).flat()).toEqual([
      ' <b>',
      '%2F',
      'a',
      'a/',
      'a0',
      'line\nbreak',
      '\uffee',
      '💾/',
    ]);
  }
  expect(await pages({ limit: 2, prefix: 'a/', delimiter: '/' })).toEqual([
    ['a/', 'a//'],
    ['a/b/', 'a/d'],
  ]);
  const buckets = (after: string) => admin.request('listBuckets', { account, query: { prefix: 'b', limit: 1, after } });
  expect(await buckets('')).toEqual({ buckets: [{ name: 'box', objects: 11, bytes: 55, public: false }], next: 'box' });
  expect(await buckets('box')).toEqual({
    buckets: [{ name: 'box2', objects: 0, bytes: 0, public: false }],
    next: null,
  });
});

it('reads only the rows of a page in a bucket of 100,000 objects', async () => {
  const { admin, table, pages } = await setUp(upload('model'));
  const keyOf = (name: string) => objectKey({ account, container: bucket, name });
  const model = (await table.get(keyOf('model')))!;
  const large = new SortedTable(
    Array.from({ length: 100_000 }, (_, place) => ({ ...model, key: keyOf(`logs/${100_000 + place}`) })),
  );
  table.scanValues = (query) => large.scanValues(query);
  expect(await pages({ limit: 100, delimiter: '/' })).toEqual([['logs/']]);
  const query = { bucket, prefix: 'logs/', delimiter: '/', after: 'logs/190000', limit: 400 };
  expect(await admin.request('listObjects', { account, query })).toMatchObject({
    entries: { length: 400 },
    next: 'logs/190400',
  });
  expect(large.scanned).toBeLessThan(410);
});

it('skips an expired object, and reports no size for a dynamic large object', async () => {
  const { admin, clock, pages } = await setUp(
    upload('a', { 'x-delete-after': '5' }),
    upload('b', { 'x-object-manifest': 'box/c' }),
    upload('c'),
  );
  clock.advance(6000);
  expect(await pages({ limit: 1 })).toEqual([[], ['b'], ['c']]);
  expect((await admin.request('listObjects', { account, query: { bucket } })).entries).toMatchObject([
    { bytes: null },
    { bytes: 5 },
  ]);
});

it('marks the objects that have a public link', async () => {
  const { admin } = await setUp(upload('a', { 'x-object-public': 'true' }), upload('b'));
  const { entries } = await admin.request('listObjects', { account, query: { bucket } });
  expect(entries.map((entry) => 'public' in entry)).toEqual([true, false]);
});

it('returns an empty list only for what exists and is empty', async () => {
  const { admin, calls, addUser, finish } = await setUp();
  const objects = (bucket: string) => admin.request('listObjects', { account, query: { bucket } });
  const buckets = (account: string) => admin.request('listBuckets', { account });
  expect(await objects(bucket)).toEqual({ entries: [], next: null });
  await expect(objects('bo')).rejects.toMatchObject({ code: 'not-found' });
  await expect(objects('box\0a')).rejects.toMatchObject({ code: 'invalid-argument' });
  await expect(buckets('new')).rejects.toMatchObject({ code: 'not-found' });
  await addUser('new:bert');
  expect(await buckets('new')).toEqual({ buckets: [], next: null });
  calls.fail('containers', 'corrupt');
  await expect(buckets(account)).rejects.toMatchObject({ code: 'corrupt' });
  calls.hold('objects');
  await expect(finish(objects(bucket))).rejects.toThrow("cannot list bucket 'box': the object index does not respond");
});
