/** ListObjects, ListObjectsV2 and ListObjectVersions. */
import * as sdk from '@aws-sdk/client-s3';
import fc from 'fast-check';
import { expect, it } from 'vitest';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { decodeToken, encodeToken } from '../../../src/gateway/s3/buckets/listing-query.ts';
import { S3Error } from '../../../src/gateway/s3/errors.ts';
import { parseXml } from '../../../src/gateway/s3/xml-input.ts';
import { anyCharacter } from '../../support/arbitrary-text.ts';
import { longOnly } from '../../support/long-only.ts';
import { type Caller, raw, statusOf, store } from './access.ts';
import { type S3World, s3World } from './world.ts';

const Bucket = 'bucket';
const byBytes = (a: string, b: string) => Buffer.compare(Buffer.from(a), Buffer.from(b));

/** How each listing is selected, where it starts, and which elements lead to its next page. */
const LISTINGS: readonly { select: object; start: string; next: Record<string, string> }[] = [
  { select: {}, start: 'marker', next: { marker: 'NextMarker' } },
  { select: { 'list-type': '2' }, start: 'start-after', next: { 'continuation-token': 'NextContinuationToken' } },
  {
    select: { versions: '' },
    start: 'key-marker',
    next: { 'key-marker': 'NextKeyMarker', 'version-id-marker': 'NextVersionIdMarker' },
  },
];

/** Returns the keys and common prefixes of all pages. */
async function listAll(world: S3World, listing: (typeof LISTINGS)[number], query: object, caller: Caller = 'anna') {
  const parameters = new URLSearchParams({ ...listing.select, ...query });
  const decode = (text: string) =>
    parameters.has('encoding-type') ? decodeURIComponent(text.replaceAll('+', ' ')) : text;
  const names: string[] = [];
  for (;;) {
    const { text } = await raw(world, caller, `GET /bucket?${parameters}`);
    const page = parseXml(Buffer.from(text), parameters.has('versions') ? 'ListVersionsResult' : 'ListBucketResult');
    const rows = page.children.flatMap((row) => row.textOf('Key') ?? row.textOf('Prefix') ?? []);
    expect(rows.length).toBeLessThanOrEqual(Number(parameters.get('max-keys') ?? 1000));
    names.push(...rows.map(decode).sort(byBytes));
    if (page.textOf('IsTruncated') === 'false') return names;
    for (const [parameter, element] of Object.entries(listing.next))
      parameters.set(parameter, decode(page.textOf(element) ?? ''));
  }
}

longOnly(it)('pages through any keys, with any prefix, delimiter and start', async () => {
  const text = (minLength: number, maxLength: number) =>
    fc.string({ unit: fc.constantFrom(...'aa//+ %<\r\x01\uffee😀'), minLength, maxLength });
  const world = await s3World();
  const keys = [...new Set(fc.sample(text(1, 4), { numRuns: 30, seed: 1 }))].sort(byBytes);
  await store(world, ...keys.map(encodeURIComponent));
  const query = fc.record({ prefix: text(0, 1), delimiter: text(0, 2), 'max-keys': fc.integer({ min: 2, max: 9 }) });
  const encoding = fc.constantFrom({}, { 'encoding-type': 'url' });
  const start = fc.constantFrom('', ...keys);
  await fc.assert(
    fc.asyncProperty(fc.constantFrom(...LISTINGS), query, encoding, start, async (listing, wanted, encoded, after) => {
      const { prefix, delimiter } = wanted;
      const groupOf = (key: string) => {
        const at = delimiter === '' ? -1 : key.indexOf(delimiter, prefix.length);
        return at === -1 ? key : key.slice(0, at + delimiter.length);
      };
      const groups = new Set(keys.filter((key) => key.startsWith(prefix)).map(groupOf));
      const listed = await listAll(world, listing, { ...wanted, ...encoded, [listing.start]: after });
      expect(listed).toEqual([...groups].filter((name) => byBytes(name, after) > 0));
    }),
    { numRuns: 100 },
  );
  const inGroup = keys.find((key) => /^a.*\/./.test(key))!;
  for (const listing of LISTINGS) {
    const listed = await listAll(world, listing, { delimiter: 'a', [listing.start]: inGroup });
    expect(listed, 'the group of the marker sorts before it').not.toContain('a');
  }
});

it('accepts exactly the continuation tokens that it issues', () => {
  const name = fc.string({ unit: anyCharacter }).filter((text) => !text.includes('\0'));
  fc.assert(fc.property(name, (marker) => decodeToken(encodeToken(marker)) === marker));
  const isSound = (token: string) => {
    try {
      return encodeToken(decodeToken(token)) === token;
    } catch (error) {
      return error instanceof S3Error;
    }
  };
  fc.assert(fc.property(fc.oneof(fc.string(), fc.base64String()), isSound));
});

it('has at most 1,000 keys in a page, and refuses invalid parameters', async () => {
  const world = await s3World();
  await store(world, 'source');
  const { objects } = world;
  const from = { account: 'demo', container: Bucket, name: 'source' };
  const copy = {
    from,
    fromConditions: {},
    conditions: {},
    headers: {},
    contentType: null,
    deleteAt: null,
    isFresh: false,
  };
  for (let number = 0; number < 1000; number++)
    await objects.copy({ ...from, ...copy, name: `k${number}`, upload: `u${number}`, generation: 1 as never });
  const page = (query: string) => raw(world, 'anna', `GET /bucket?list-type=2&${query}`).then(({ text }) => text);
  expect(await page('max-keys=5000')).toMatch(/<IsTruncated>true<.*<KeyCount>1000</);
  expect(await page('prefix=k')).toMatch(/<IsTruncated>false<.*<KeyCount>1000</);
  expect(await page('max-keys=0')).toMatch(/<IsTruncated>false<.*<KeyCount>0</);
  expect(await page('max-keys=1')).not.toContain('<Owner>');
  expect(await page('max-keys=1&fetch-owner=true')).toContain('<Owner><ID>demo</ID>');
  const invalid = ['max-keys=-1', 'encoding-type=hex', 'list-type=3', 'list-type=2&continuation-token=*', 'prefix=%00'];
  for (const query of [...invalid, 'versions&version-id-marker=5'])
    expect(await statusOf(world, 'anna', `GET /bucket?${query}`), query).toBe(400);
});

it('lists versions and delete markers newest first, across pages', async () => {
  const world = await s3World();
  await store(world, 'a');
  await world.viaSwift({ method: 'POST', path: 'demo/bucket', headers: { 'x-versions-enabled': 'true' } });
  const [second, only] = await store(world, 'a', 'b');
  const { VersionId: marker } = await world.anna.send(new sdk.DeleteObjectCommand({ Bucket, Key: 'a' }));
  const rows: string[] = [];
  for (let page: sdk.ListObjectVersionsOutput = { IsTruncated: true }; page.IsTruncated; ) {
    const markers = { KeyMarker: page.NextKeyMarker, VersionIdMarker: page.NextVersionIdMarker };
    page = await world.anna.send(new sdk.ListObjectVersionsCommand({ Bucket, MaxKeys: 1, ...markers }));
    const [row] = page.Versions ?? page.DeleteMarkers ?? [];
    rows.push(`${page.Versions ? 'version' : 'marker'} ${row?.Key} ${row?.VersionId} ${row?.IsLatest}`);
  }
  expect(rows).toEqual([
    `marker a ${marker} true`,
    `version a ${second} false`,
    'version a null false',
    `version b ${only} true`,
  ]);
});

it('continues after a page whose objects have all expired', async () => {
  const clock = new ManualClock();
  clock.advance(Date.now());
  const world = await s3World(clock);
  for (const name of ['a', 'b'])
    await world.viaSwift({ method: 'PUT', path: `demo/bucket/${name}`, body: '', headers: { 'x-delete-after': '2' } });
  await store(world, 'c');
  expect(await listAll(world, LISTINGS[0]!, {})).toEqual(['a', 'b', 'c']);
  clock.advance(3000);
  for (const listing of LISTINGS) expect(await listAll(world, listing, { 'max-keys': 2 })).toEqual(['c']);
});

it("shows Swift's large objects and snapshots as HeadObject does", async () => {
  const world = await s3World();
  const { anna, viaSwift } = world;
  await viaSwift({ method: 'POST', path: 'demo/bucket', headers: { 'x-versions-enabled': 'true' } });
  await store(world, 'part/1', 'part/22');
  const manifest = (name: string, segments: string) =>
    viaSwift({ method: 'PUT', path: `demo/bucket/${name}`, body: '', headers: { 'x-object-manifest': segments } });
  await manifest('dynamic', 'bucket/part/2');
  await manifest('dynamic', 'bucket/part/');
  const body = JSON.stringify([{ path: 'bucket/part/1' }]);
  await viaSwift({ method: 'PUT', path: 'demo/bucket/static?multipart-manifest=put', body });
  for (const [name, sizes] of [
    [Bucket, [13, 6, 7, 6, 13, 7, 6, 7, 6]],
    ['snapshots', [9, 9]],
  ] as const) {
    const { Contents = [] } = await anna.send(new sdk.ListObjectsV2Command({ Bucket: name }));
    const { Versions = [] } = await anna.send(new sdk.ListObjectVersionsCommand({ Bucket: name }));
    const rows: sdk.ObjectVersion[] = [...Contents, ...Versions] as sdk.ObjectVersion[];
    expect(rows.map(({ Size }) => Size)).toEqual(sizes);
    for (const { Key, VersionId, Size, ETag, LastModified } of rows) {
      const head = await anna.send(new sdk.HeadObjectCommand({ Bucket: name, Key, VersionId }));
      expect(head, Key).toMatchObject({ ContentLength: Size, ETag, LastModified });
    }
  }
  await manifest('broken', 'missing/part');
  expect(await listAll(world, LISTINGS[1]!, { prefix: 'b' })).toEqual(['broken']);
});

it('shows a member only what is shared, and not the size of segments that are not', async () => {
  const world = await s3World();
  await store(world, 'private', 'shared/a', 'shared/b');
  const headers = { 'x-object-manifest': 'bucket/private' };
  await world.viaSwift({ method: 'PUT', path: 'demo/bucket/shared/large', body: '', headers });
  expect(await statusOf(world, 'carl', 'GET /bucket')).toBe(403);
  await world.viaSwift({
    method: 'POST',
    path: 'demo/bucket/shared?update',
    headers: { 'x-object-sharing': 'read=demo:carl' },
  });
  for (const listing of LISTINGS.slice(0, 2))
    expect(await listAll(world, listing, { 'max-keys': 1 }, 'carl')).toEqual(['shared/a', 'shared/b', 'shared/large']);
  expect((await raw(world, 'carl', 'GET /bucket?prefix=shared/l')).text).toContain('<Size>0</Size>');
  expect(await statusOf(world, 'carl', 'GET /bucket?versions')).toBe(403);
});
