/** Object versions through the requests of Swift and Pithos. */

import { createHmac, hash } from 'node:crypto';
import { beforeEach, describe, expect, it } from 'vitest';
import { ArchipelagoError, Prng } from '../../../src/base/index.ts';
import { nextNumber } from '../../../src/objects/core/versions.ts';
import { ObjectService } from '../../../src/objects/index.ts';
import { INCARNATION_RANGE } from '../../../src/registry/recovery/recovery.ts';
import { putOldObject } from '../../objects/old-objects.ts';
import { newSession, type Session, type VersionRow } from './session.ts';
import { BOX, newSharers } from './sharers.ts';

const ENABLED = { 'x-versions-enabled': 'true' };
const SUSPENDED = { 'x-versions-enabled': 'false' };
const PLACE = { account: 'demo', container: 'box', name: 'a' };

let session: Session;

beforeEach(async () => {
  session = await newSession(ENABLED);
});

const remove = (path: string) => session.owner('DELETE', `/box/${path}`);
const ids = async () => (await session.versions()).map(({ version_id }) => version_id);

async function purgeTombstones(): Promise<void> {
  session.clock.advance(3 * 3_600_000);
  while (await session.objects.sweep(100, session.clock.nowMs()));
}

describe('a container with versioning', () => {
  it('keeps what is overwritten and deleted, and restores it when newer versions are deleted', async () => {
    const { owner, put, read, versions } = session;
    const [one, two] = [await put('a', 'one', { 'x-object-meta-note': 'first' }), await put('a', 'two!')];
    const marker = String((await remove('a')).headers['x-object-version-id']);
    expect(await versions()).toMatchObject([
      { version_id: marker, is_latest: true, content_type: 'application/x-deleted;swift_versions_deleted=1' },
      { version_id: two, is_latest: false, bytes: 4 },
      { version_id: one, is_latest: false, bytes: 3 },
    ]);
    expect([await read('a'), await read(`a?version-id=${marker}`), await read(`a?version=${two}`)]).toEqual([
      404,
      404,
      'two!',
    ]);
    expect((await owner('GET', '/box')).headers).toMatchObject({
      'x-container-object-count': 0,
      'x-container-bytes-used': 7,
    });
    expect((await owner('DELETE', '/box')).status).toBe(409);

    expect((await remove(`a?version-id=${marker}`)).headers['x-object-current-version-id']).toBe(Number(two));
    expect(await read('a')).toBe('two!');
    await remove(`a?version-id=${two}`);
    expect((await owner('HEAD', '/box/a')).headers).toMatchObject({
      'x-object-meta-note': 'first',
      'x-object-version-id': Number(one),
    });
    expect((await remove(`a?version-id=${two}`)).status).toBe(404);
    await remove(`a?version-id=${one}`);
    expect((await owner('DELETE', '/box')).status).toBe(204);
    expect((await session.objects.look(PLACE)).account).toMatchObject({ objects: 0, bytes: 0 });
    expect((await session.objects.look(PLACE)).account).not.toHaveProperty('versions');
  });

  it('has one null version, which only writes during a suspension replace', async () => {
    session = await newSession();
    const { owner, put, read } = session;
    await put('a', 'before');
    await owner('POST', '/box', ENABLED);
    const one = await put('a', 'one');
    expect([await ids(), await read('a?version-id=null')]).toEqual([[one, 'null'], 'before']);
    await owner('POST', '/box', SUSPENDED);
    for (const body of ['x', 'suspended']) await put('a', body);
    expect([await ids(), await read('a?version-id=null')]).toEqual([['null', one], 'suspended']);
    await remove('a');
    expect([await ids(), await read('a')]).toEqual([['null', one], 404]);
    await remove('a?version-id=null');
    expect(await read('a')).toBe('one');
    await put('b', 'alone');
    await remove('b');
    expect(await ids()).toEqual([one]);
  });

  it('adds a version for a copy and a restoration, and none for a change of metadata', async () => {
    const { owner, put, read } = session;
    const one = await put('a', 'one', { 'content-type': 'text/x-one' });
    await put('a', 'two');
    await owner('POST', '/box/a', { 'x-object-meta-note': 'new' });
    expect(await ids()).toHaveLength(2);
    await owner('PUT', `/box/a?version-id=${one}`, { 'content-type': 'text/x-ignored' });
    expect([await read('a'), (await owner('HEAD', '/box/a')).headers['content-type']]).toEqual(['one', 'text/x-one']);
    await owner('COPY', '/box/a', { destination: 'box/a', range: 'bytes=0-1' });
    await owner('COPY', `/box/a?version-id=${one}`, { destination: 'box/a', range: 'bytes=1-2' });
    expect([await read('a'), (await ids()).length]).toEqual(['ne', 5]);
    await owner('PUT', '/plain');
    await owner('PUT', '/plain/b', { 'x-copy-from': '/box/a', 'x-source-version': one });
    expect(String((await owner('GET', '/plain/b')).body)).toBe('one');
    expect(JSON.parse(String((await owner('GET', '/plain?versions')).body))).toMatchObject([{ version_id: 'null' }]);
  });

  it('leaves the versions of a moved object behind a marker', async () => {
    const { owner, put, read, versions } = session;
    const one = await put('a', 'one');
    await put('b', 'two');
    expect((await owner('MOVE', '/box/a', { destination: 'box/b' })).status).toBe(201);
    expect([await read('a'), await read(`a?version-id=${one}`), await read('b')]).toEqual([404, 'one', 'one']);
    expect((await versions()).map(({ name, bytes }) => `${name}${bytes}`)).toEqual(['a0', 'a3', 'b3', 'b3']);
    expect((await owner('HEAD', '/box')).headers).toMatchObject({
      'x-container-object-count': 1,
      'x-container-bytes-used': 6,
    });
  });

  it('reads, hashes, restores and deletes an old manifest', async () => {
    const { owner, put, read } = session;
    await owner('PUT', '/segments');
    await owner('PUT', '/segments/1', {}, 'segment');
    const manifest = await put('a?multipart-manifest=put', JSON.stringify([{ path: 'segments/1' }]));
    const plain = await put('a', 'plain');
    expect(await read(`a?version-id=${manifest}`)).toBe('segment');
    expect(JSON.parse(String(await read(`a?hashmap&format=json&version=${manifest}`))).bytes).toBe(7);
    const restored = (await owner('PUT', `/box/a?version-id=${manifest}`)).headers['x-object-version-id'];
    expect(await read('a?multipart-manifest=get')).toContain('/segments/1');
    await remove(`a?version-id=${restored}`);
    await remove(`a?version-id=${manifest}&multipart-manifest=delete`);
    expect([await ids(), (await owner('HEAD', '/segments/1')).status]).toEqual([[plain], 404]);
  });

  it('hides an expired or bulk-deleted object behind a marker, and restores it without its expiry', async () => {
    const { owner, put, read, clock, objects, keyLetters } = session;
    const one = await put('a', 'one', { 'x-delete-after': '10' });
    await put('b', 'two');
    clock.advance(11_000);
    expect([await read('a'), await read(`a?version-id=${one}`)]).toEqual([404, 'one']);
    await objects.sweep(100, clock.nowMs());
    await owner('POST', '?bulk-delete', {}, 'box/b\nbox/absent');
    expect([await read('b'), keyLetters()]).toEqual([404, 'acvvvvvv']);
    await owner('COPY', `/box/a?version-id=${one}`, { destination: 'box/copy' });
    for (const { name, version_id, bytes } of await session.versions())
      if (bytes === 0) await remove(`${name}?version-id=${version_id}`);
    await objects.sweep(100, clock.nowMs());
    expect([await read('a'), await read('b'), await read('copy')]).toEqual(['one', 'two', 'one']);
  });

  it('resumes the expiry of a version that becomes current again', async () => {
    await session.put('a', 'one', { 'x-delete-after': '10' });
    await remove(`a?version-id=${await session.put('a', 'two')}`);
    await purgeTombstones();
    expect((await session.versions()).map(({ bytes }) => bytes)).toEqual([0, 3]);
  });

  it('holds the piece list of an old version until the tombstone of its deletion is purged', async () => {
    const { put, objects, owner, keyLetters, clock } = session;
    const body = Buffer.alloc(33 << 20);
    body.fill(1, 0, 100 << 10);
    const large = await put('a', body);
    const small = await put('a', 'small');
    await purgeTombstones();
    expect((await owner('GET', `/box/a?version-id=${large}`, { range: 'bytes=0-1' })).body).toEqual(Buffer.of(1, 1));
    for (const version of [large, small]) await remove(`a?version-id=${version}`);
    await objects.sweep(100, clock.nowMs());
    expect(keyLetters()).toBe('acgghll');
    await purgeTombstones();
    expect(keyLetters()).toBe('ac');
  });

  it("serves Pithos' policy, list and headers, also without versioning", async () => {
    session = await newSession();
    const { owner, put, read } = session;
    const list = async () => JSON.parse(String(await read('a?version=list&format=json'))).versions;
    const replaced = await put('a', 'replaced');
    const one = await put('a', 'one');
    expect([await read(`a?version=${replaced}`), await read(`a?version=${one}`)]).toEqual([404, 'one']);
    await owner('POST', '/box', { 'x-container-policy-versioning': 'auto' });
    expect((await owner('HEAD', '/box')).headers).toMatchObject({
      'x-container-policy-versioning': 'auto',
      'x-versions-enabled': 'True',
    });
    const two = await put('a', 'two');
    await put('ab', 'another name');
    expect(await list()).toEqual([one, two].map((number) => [Number(number), '1767225600.00000']));
    expect(await read(`a?version=${one}`)).toBe('one');
    expect(await read('absent?version=list')).toBe(404);
  });

  it.each<[string, string, Record<string, string>?, string?]>([
    ['GET', '/box/a?version-id=bad'],
    ['POST', '/box/a?version-id=5'],
    ['PUT', '/box/a?version-id=5', {}, 'a body'],
    ['PUT', '/box/a?version-id=null'],
    ['PUT', '/box/a', { 'x-source-version': '5' }],
    ['DELETE', '/box/a?version=5'],
    ['DELETE', '/box/a?version-id=5&delimiter=/'],
    ['MOVE', '/box/a?version-id=5', { destination: 'box/b' }],
    ['GET', '/box?versions&version_marker=5'],
    ['POST', '/box', { 'x-versions-enabled': 'perhaps' }],
    ['POST', '/box', { 'x-container-policy-versioning': 'manual' }],
  ])('refuses %s %s %j', async (...request) => {
    await session.put('a', 'one');
    const before = session.table.entries;
    expect((await session.owner(...request)).status).toBe(400);
    expect(session.table.entries).toEqual(before);
  });
});

it('gives old versions only to the owners of the account', async () => {
  const { owner, other, anonymous, put, clock } = session;
  await owner('POST', '/box', {
    'x-container-read': '.r:*,.rlistings',
    'x-container-write': 'other',
    'x-container-meta-temp-url-key': 'key',
  });
  await other('PUT', '/box/b');
  const [old, current] = [await put('a', 'secret'), await put('a', 'public')];
  const signed = (method: string) => {
    const expires = Math.floor(clock.wallMs() / 1000) + 60;
    const signature = createHmac('sha256', 'key').update(`${method}\n${expires}\n/v1/AUTH_demo/box/a`).digest('hex');
    return `/box/a?temp_url_expires=${expires}&temp_url_sig=${signature}&version-id=${old}`;
  };
  const before = session.table.entries;
  const denied = [
    ...['GET', 'PUT', 'DELETE'].flatMap((method) => [
      other(method, `/box/a?version-id=${old}`),
      anonymous(method, signed(method)),
    ]),
    ...[`/box/a?version=${old}`, '/box/a?version=list', '/box?versions', '/box/a?version-id=null'].map((path) =>
      other('GET', path),
    ),
    other('DELETE', `/box/a?version-id=${current}`),
    other('PUT', '/box/c', { 'x-copy-from': '/box/a', 'x-source-version': old }),
    other('POST', '/box', SUSPENDED),
  ];
  expect((await Promise.all(denied)).map(({ status }) => status)).toEqual(denied.map(() => 403));
  expect((await anonymous('GET', `/box/a?version-id=${old}`)).status).toBe(401);
  expect(String((await anonymous('GET', `/box/a?version=${old}`)).body)).toBe('public');
  expect(String((await other('GET', `/box/a?version=${current}`)).body)).toBe('public');
  expect(session.table.entries).toEqual(before);
});

it('shows old versions neither through a share nor through a public link', async () => {
  const { must, status, share, publish, fetch } = await newSharers(['folder/a']);
  const path = `${BOX}/folder/a`;
  await must(`POST ${BOX}`, ENABLED);
  const current = (await must(`PUT ${path}`, {}, 'new')).headers['x-object-version-id'];
  await share('folder', 'write=other');
  const link = await publish('folder/a');
  const lines = [
    `GET ${path}?version-id=null`,
    `GET ${path}?version=list`,
    `GET ${BOX}?versions`,
    `DELETE ${path}?version-id=${current}`,
  ];
  expect(await Promise.all(lines.map((line) => status('bob', line)))).toEqual([403, 403, 403, 403]);
  expect((await fetch(`${link}?version-id=null`)).text).toBe('new');
  await must(`DELETE ${path}?version-id=${current}`);
  expect((await fetch(link)).status).toBe(404);
});

it('keeps the objects of version 0.3.0 as null versions', async () => {
  session = await newSession({});
  const { owner, put, read } = session;
  await putOldObject(session, PLACE, Buffer.from('old'));
  expect(await read('a?version-id=null')).toBe('old');
  await owner('POST', '/box', ENABLED);
  const one = await put('a', 'new');
  expect([await ids(), await read('a?version-id=null')]).toEqual([[one, 'null'], 'old']);
  const hashmap = String(await read('a?version-id=null&hashmap&format=json'));
  expect(JSON.parse(hashmap).hashes).toEqual([hash('sha256', 'old')]);
  expect(await read('a')).toBe('new');
  await remove(`a?version-id=${one}`);
  expect(await read('a')).toBe('old');
});

it('never issues a number again, after the container is created again or the counter is lost', async () => {
  const { owner, put, objects, table } = session;
  const first = await put('a', 'one');
  const before = table.entries;
  await remove(`a?version-id=${first}`);
  await owner('DELETE', '/box');
  await owner('PUT', '/box', ENABLED);
  const second = await put('a', 'two');
  expect(Number(second)).toBeGreaterThan(Number(first));
  await table.change([], () => ({ put: [], remove: table.entries.map(({ key }) => key), result: null }));
  await table.change([], () => ({ put: before, remove: [], result: null }));
  const successor = new ObjectService({ ...objects.options, epoch: 2 });
  expect(await successor.remove({ ...PLACE, conditions: {} })).toSatisfy(({ version }) => version > Number(second));
});

it('issues increasing, exact numbers after recoveries, which skip epochs', () => {
  const epochs = [1, 99_999, INCARNATION_RANGE, INCARNATION_RANGE + 1, 89 * INCARNATION_RANGE, 2 ** 52];
  const numbers = epochs.map((epoch) => nextNumber(undefined, epoch));
  expect(numbers).toEqual([...new Set(numbers)].toSorted((a, b) => a - b));
  expect(Number.isSafeInteger(nextNumber(numbers.at(-1), 2 ** 52))).toBe(true);
});

it('deletes objects, markers and versions on a full store', async () => {
  const [one, two] = [await session.put('a', 'one'), await session.put('a', 'two')];
  const admit = () => {
    throw new ArchipelagoError('no-space', 'the store is full');
  };
  const full = new ObjectService({ ...session.objects.options, admit });
  const marker = await full.remove({ ...PLACE, conditions: {} });
  await expect(full.remove({ ...PLACE, conditions: {} })).rejects.toMatchObject({ code: 'no-space' });
  for (const version of [(marker as { version: number }).version, Number(two), Number(one)])
    expect(await full.removeVersion({ ...PLACE, version, conditions: {} })).toMatchObject({ version });
  expect(await ids()).toEqual([]);
});

describe('a request that interleaves with a scan', () => {
  /** Runs `meanwhile` once, after the next scan has read its entries. */
  function afterScan(method: 'scan' | 'scanValues', meanwhile: () => Promise<unknown>): void {
    const { table } = session;
    const original: (query: never) => Promise<unknown> = table[method];
    table[method] = (async (query: never) => {
      table[method] = original as never;
      const result = await original.call(table, query);
      await meanwhile();
      return result;
    }) as never;
  }

  it.each<[string, (predecessor: string) => Promise<unknown>, string | number]>([
    ['an upload', () => session.put('a', 'newer'), 'newer'],
    ['an upload and a deletion', () => session.put('a', 'newer').then(() => remove('a')), 404],
    ['another marker', () => remove('a'), 404],
    ['the deletion of the predecessor', (version) => remove(`a?version-id=${version}`), 'one'],
  ])('is noticed by the deletion of the newest marker: %s', async (_, meanwhile, expected) => {
    await session.put('a', 'one');
    const two = await session.put('a', 'two');
    const marker = (await remove('a')).headers['x-object-version-id'];
    afterScan('scan', () => meanwhile(two));
    expect((await remove(`a?version-id=${marker}`)).status).toBe(204);
    expect(await session.read('a')).toBe(expected);
    expect((await session.versions()).findIndex(({ is_latest }) => is_latest)).toBe(0);
  });

  it.each(['up', 'down'])('does not hide a version from a listing by moving it %s', async (direction) => {
    const [one, two] = [await session.put('a', 'one'), await session.put('a', 'two')];
    afterScan('scanValues', () => (direction === 'up' ? remove(`a?version-id=${two}`) : session.put('a', 'three')));
    expect((await ids()).filter((id) => id === one || id === two)).toEqual([two, one]);
  });
});

it('lists versions in pages of any size, with every option', async () => {
  const { owner, put, versions, table } = session;
  const random = new Prng(7);
  const names = ['a', 'a-', 'a/', 'a/b', 'a/c/d', 'b0', 'b01', 'ü', 'ü/x'];
  const expected = new Map(names.map((name) => [name, [] as string[]]));
  await owner('POST', '/box', SUSPENDED);
  for (const name of ['a', 'a/b', 'ü']) await put(encodeURI(name), 'x').then(() => expected.get(name)!.push('null'));
  await owner('POST', '/box', ENABLED);
  for (let count = 0; count < 24; count++) {
    const name = names[random.below(names.length)]!;
    const response = await owner(random.chance(0.3) ? 'DELETE' : 'PUT', `/box/${encodeURI(name)}`);
    expected.get(name)!.unshift(String(response.headers['x-object-version-id']));
  }
  const shown = (row: VersionRow) => row.subdir ?? `${row.name} ${row.version_id} ${row.is_latest}`;
  for (const [prefix, delimiter] of [
    ['', ''],
    ['', '/'],
    ['a', '/'],
    ['a/', '/'],
    ['b', '0'],
  ] as const) {
    const rows = names
      .filter((name) => name.startsWith(prefix))
      .flatMap((name) => {
        const end = delimiter ? name.indexOf(delimiter, prefix.length) : -1;
        return expected
          .get(name)!
          .map((id, place) => (end === -1 ? `${name} ${id} ${place === 0}` : name.slice(0, end + 1)));
      });
    for (const [reverse, limit, slice] of [
      [false, 1, 9],
      [true, 1, 9],
      [false, 3, 1],
      [true, 3, 1],
      [false, 99, 2],
      [true, 99, 99],
    ] as const) {
      table.sliceEntries = slice;
      const listed: VersionRow[] = [];
      for (let count = -1; count < listed.length && count < 99; ) {
        count = listed.length;
        const last = listed.at(-1);
        const markers = { marker: last?.subdir ?? last?.name ?? '', version_marker: last?.version_id ?? '' };
        listed.push(
          ...(await versions(
            `&${new URLSearchParams({ prefix, delimiter, reverse: `${reverse}`, limit: `${limit}`, ...markers })}`,
          )),
        );
      }
      expect(listed.map(shown), `${[prefix, delimiter, reverse, limit]}`).toEqual([
        ...new Set(reverse ? rows.toReversed() : rows),
      ]);
    }
  }
  const namesIn = async (query: string) => [...new Set((await versions(query)).map(({ name }) => name))];
  const between = names.slice(1, 3).filter((name) => expected.get(name)!.length > 0);
  expect(await namesIn('&marker=a&end_marker=a/b')).toEqual(between);
  expect(await namesIn('&marker=a/b&end_marker=a&reverse=1')).toEqual(between.toReversed());
  expect((await owner('GET', '/box?versions&format=xml')).status).toBe(406);
});

it('lists more versions than one response between nodes holds', async () => {
  const name = 'n'.repeat(1000);
  for (let count = 0; count < 40; count++) await session.put(name, '', { 'content-type': 't'.repeat(4000) });
  const query = { limit: 500, prefix: '', delimiter: '', marker: '', endMarker: '', reverse: false };
  expect((await session.objects.versions({ ...PLACE, query })).rows.length).toBeLessThan(40);
  expect(new Set(await ids()).size).toBe(40);
});
