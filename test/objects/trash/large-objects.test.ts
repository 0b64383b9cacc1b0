/** Large objects in a bucket with a trash: their segments are kept, read, restored and purged with them. */
import { describe, expect, it } from 'vitest';
import { containerEntry, containerOf } from '../../../src/objects/codec.ts';
import { containerKey } from '../../../src/objects/core/keys.ts';
import { newSession, type Session } from '../../gateway/swift/session.ts';
import { HOUR_MS, newTrash } from './fixture.ts';

const KINDS = ['dynamic', 'static'] as const;
const OWN_CLIENT = { 'x-deletion-id': 'd1' };

/** Uploads each character as a segment, as Swift clients do. */
async function upload({ owner }: Session, kind: string, name: string, content: string, prefix = `${name}/1/`) {
  await owner('PUT', '/box_segments');
  const paths = [...content].map((_, index) => `box_segments/${prefix}${index}`);
  for (const [index, path] of paths.entries()) await owner('PUT', `/${path}`, {}, content[index]);
  const { status, headers } = await (kind === 'dynamic'
    ? owner('PUT', `/box/${name}`, { 'x-object-manifest': `box_segments/${prefix}` })
    : owner('PUT', `/box/${name}?multipart-manifest=put`, {}, JSON.stringify(paths.map((path) => ({ path })))));
  expect(status).toBe(201);
  const deleteSegments = async () => {
    for (const path of paths) await owner('DELETE', `/${path}`);
  };
  return { version: String(headers['x-object-version']), deleteSegments };
}

const jsonOf = async ({ owner }: Session, method: string, path: string) =>
  JSON.parse(String((await owner(method, path)).body));
const segmentsOf = (session: Session) => jsonOf(session, 'GET', '/box_segments?trash');

describe('the bucket of the segments', () => {
  it('follows each change of the versioning and the trash, and cannot keep less', async () => {
    const session = await newSession();
    const { owner } = session;
    const versioning = (path: string, value: string) => owner('POST', path, { 'x-versions-enabled': value });
    await owner('PUT', '/box_segments');
    const states: unknown[] = [];
    for (const change of [
      () => versioning('/box', 'true'),
      () => owner('POST', '/box?trash=set&retention=60'),
      () => owner('POST', '/box?trash=set&retention=30'),
      () => owner('POST', '/box_segments?trash=set&retention=10'),
      () => owner('POST', '/box?trash=set&retention=off'),
      () => versioning('/box_segments', 'false'),
      () => versioning('/box', 'false'),
    ]) {
      const { status } = await change();
      const { versioning, retentionSeconds } = await segmentsOf(session);
      states.push([status, versioning, retentionSeconds]);
    }
    expect(states).toEqual([
      [204, 'on', null],
      [200, 'on', 60],
      [200, 'on', 30],
      [400, 'on', 30],
      [200, 'on', null],
      [400, 'on', null],
      [204, 'suspended', null],
    ]);
  });

  it('keeps a longer retention of its own, and loses old versions only after a confirmation', async () => {
    const session = await newTrash();
    const { owner, call } = session;
    await (await upload(session, 'dynamic', 'a', 'xy')).deleteSegments();
    expect((await owner('POST', '/box?trash=set&retention=60')).headers['x-error-code']).toBe('needs-confirmation');
    await owner('POST', '/box_segments?trash=set&retention=90000');
    await call('POST', '=set&retention=60');
    expect(await segmentsOf(session)).toMatchObject({ retentionSeconds: 90000 });
  });

  it('keeps a deleted segment although version 0.7.0 has left it without versioning', async () => {
    const session = await newSession();
    const { table, owner, read } = session;
    const { deleteSegments } = await upload(session, 'dynamic', 'a', 'xy');
    const key = containerKey('demo', 'box');
    const put = [containerEntry(key, { ...containerOf(await table.get(key))!, versioning: 'enabled' })];
    await table.change([], () => ({ result: null, put, remove: [] }));
    await owner('DELETE', '/box/a');
    await deleteSegments();
    await owner('POST', '/box?trash=restore');
    expect(await read('a')).toBe('xy');
  });
});

it('refuses `swift delete --all` in a bucket with a trash and its segments, and nowhere else', async () => {
  const statusesIn = async (session: Session) => {
    await upload(session, 'static', 'a', 'x');
    const statuses: number[] = [];
    for (const path of ['/box/a', '/box_segments/a/1/0']) {
      const id = (await session.owner('HEAD', path)).headers['x-object-version-id'];
      const headers = { 'user-agent': 'python-swiftclient-4.1.0' };
      statuses.push((await session.owner('DELETE', `${path}?version-id=${id}`, headers)).status);
    }
    return statuses;
  };
  expect(await statusesIn(await newTrash())).toEqual([409, 409]);
  expect(await statusesIn(await newSession({ 'x-versions-enabled': 'true' }))).toEqual([204, 204]);
});

describe.each(KINDS)('a %s large object', (kind) => {
  it.each(['before', 'after'])('is read and restored with segments that were deleted %s it', async (order) => {
    const session = await newTrash();
    const { remove, read, restore, usage, limit } = session;
    const { version, deleteSegments } = await upload(session, kind, 'a', 'xyz');
    const before = await usage();
    if (order === 'before') await deleteSegments();
    await remove('a');
    if (order === 'after') await deleteSegments();
    await limit(1, 1);
    expect(await read(`a?version-id=${version}`)).toBe('xyz');
    expect([(await restore()).restored, await read('a'), await usage()]).toEqual([1, 'xyz', before]);
  });

  it.each(['a/1/', 'a/2/'])('returns to the content of a time after an upload to %s', async (prefix) => {
    const session = await newTrash();
    const { read, restore, moment, owner } = session;
    const first = await upload(session, kind, 'a', 'old');
    const at = moment();
    const second = await upload(session, kind, 'a', 'newer', prefix);
    if (prefix === 'a/2/') await first.deleteSegments();
    expect(await read(`a?version-id=${first.version}`)).toBe('old');
    expect([(await restore(`&at=${at}`)).restored, await read('a')]).toEqual([1, 'old']);
    await owner('PUT', `/box/a?version-id=${second.version}`);
    expect(await read('a')).toBe('newer');
  });

  it('returns as an ordinary object if another one has its segments', async () => {
    const session = await newTrash();
    const { owner, read, restore, moment } = session;
    const { deleteSegments } = await upload(session, kind, 'a', 'xy');
    const at = moment();
    await owner('MOVE', '/box/a', { destination: 'box/b' });
    await restore(`&name=a&at=${at}`);
    await owner('DELETE', '/box/b', OWN_CLIENT);
    for (const name of 'cd') await restore(`&name=b&deletion=d1&to=${name}`);
    await restore('&name=b');
    expect(await read('c')).toBe('xy');
    await owner('DELETE', '/box/c');
    await deleteSegments();
    expect([await read('a'), await read('b'), await read('d')]).toEqual(['xy', 'xy', 'xy']);
  });

  it('returns with its segments when its delete marker is deleted', async () => {
    const session = await newTrash();
    await upload(session, kind, 'a', 'xy');
    const { headers } = await session.owner('DELETE', '/box/a', OWN_CLIENT);
    expect((await session.owner('GET', '/box_segments/a/1/0')).status).toBe(404);
    await session.owner('DELETE', `/box/a?version-id=${headers['x-object-version-id']}`);
    expect(await session.read('a')).toBe('xy');
  });

  it.each([
    ['the trash is emptied after a plain DELETE', {}, 'empty'],
    ['the trash is emptied after `objects rm`', OWN_CLIENT, 'empty'],
    ['the retention ends after `objects rm`', OWN_CLIENT, 'expire'],
  ])('frees its quota when %s', async (_, headers, end) => {
    const session = await newTrash();
    await upload(session, kind, 'a', 'xyz');
    await session.owner('DELETE', '/box/a', headers);
    if (end === 'empty') expect(await session.empty()).toMatchObject({ deleted: 1, largeObjects: 0 });
    else await session.walkAfter(10);
    expect((await session.usage())[0]).toBe(0);
  });

  it('takes its segments along in a bulk delete without a trash, but only for the own clients', async () => {
    const session = await newSession();
    for (const name of 'ab') await upload(session, kind, name, 'xy');
    await session.owner('POST', '?bulk-delete', {}, '/box/a');
    await session.owner('POST', '?bulk-delete', OWN_CLIENT, '/box/b');
    expect(String((await session.owner('GET', '/box_segments')).body)).toBe('a/1/0\na/1/1\n');
  });

  it('keeps its segments when an own client clears their bucket', async () => {
    const session = await newSession();
    const { owner, read } = session;
    for (const name of 'ab') await upload(session, kind, name, 'xy');
    await owner('DELETE', '/box/b');
    const single = await owner('DELETE', '/box_segments/a/1/0', OWN_CLIENT);
    await owner('POST', '?bulk-delete', OWN_CLIENT, '/box_segments/a/1/1\n/box_segments/b/1/0');
    await owner('DELETE', '/box_segments/b/1/1', OWN_CLIENT);
    expect([single.headers['x-error-code'], await read('a')]).toEqual(['needed-segment', 'xy']);
    expect(String((await owner('GET', '/box_segments')).body)).toBe('a/1/0\na/1/1\n');
  });

  it.each(['box/copy', 'other/copy'])('leaves the segments that %s needs', async (destination) => {
    const session = await newTrash();
    const { owner, empty } = session;
    await upload(session, kind, 'a', 'xy');
    await owner('PUT', '/other');
    await owner('COPY', '/box/a?multipart-manifest=get', { destination });
    await owner('DELETE', '/box/a', OWN_CLIENT);
    expect(await empty()).toMatchObject({ deleted: 1, largeObjects: 1 });
    expect(String((await owner('GET', `/${destination}`)).body)).toBe('xy');
  });

  it('leaves the segments of an upload that has begun after its deletion', async () => {
    const session = await newTrash();
    await upload(session, kind, 'a', 'xy');
    await session.remove('a');
    await session.owner('PUT', '/box_segments/a/1/0', {}, 'z');
    await session.empty();
    expect(String((await session.owner('GET', '/box_segments')).body)).toBe('a/1/0\n');
  });

  it('keeps an earlier version when the trash of the segments is emptied', async () => {
    const session = await newTrash();
    const { version, deleteSegments } = await upload(session, kind, 'a', 'xy');
    await session.put('a', 'small');
    await deleteSegments();
    const { skipped } = await jsonOf(session, 'POST', '/box_segments?trash=empty');
    expect([skipped[0].reason, await session.read(`a?version-id=${version}`)]).toEqual(['needed-segment', 'xy']);
    await session.owner('DELETE', `/box/a?version-id=${version}`, OWN_CLIENT);
    expect((await session.usage())[0]).toBe('small'.length);
  });

  it('is read through its share, which opens no segment and no other bucket', async () => {
    const session = await newSession();
    const { owner, other } = session;
    await upload(session, kind, 'team/a', 'xy');
    await owner('PUT', '/private');
    await owner('PUT', '/private/key', {}, 'secret');
    await owner('PUT', '/box/team/b', { 'x-object-manifest': 'private/key' });
    await owner('POST', '/box/team?update', { 'x-object-sharing': 'write=other' });
    const statuses = [
      await other('GET', '/box_segments/team/a/1/0'),
      await other('GET', '/box/team/b'),
      await other('PUT', '/box/team/c', { 'x-object-manifest': 'box_segments/team/' }),
      await other('POST', '/box/team/a', { 'x-object-manifest': 'box_segments/t' }),
    ].map(({ status }) => status);
    expect(statuses).toEqual([403, 403, 403, kind === 'static' ? 400 : 403]);
    expect(String((await other('GET', '/box/team/a')).body)).toBe('xy');
    const Statement = [
      { Effect: 'Deny', Principal: { AWS: 'other' }, Action: 's3:*', Resource: 'arn:aws:s3:::box_segments/*' },
    ];
    const policy = { account: 'demo', container: 'box_segments', kind: 'policy' } as const;
    await session.objects.changeConfiguration({ ...policy, text: JSON.stringify({ Statement }) });
    expect((await other('GET', '/box/team/a')).status).toBe(kind === 'static' ? 409 : 403);
  });
});

describe('a dynamic large object', () => {
  it('gives 409 without the segments that it had, and can still be deleted by a Swift client', async () => {
    const session = await newSession();
    const { owner, read } = session;
    await (await upload(session, 'dynamic', 'a', 'xy')).deleteSegments();
    await owner('POST', '/box/a', { 'x-object-manifest': 'box_segments/a/1/', 'x-object-meta-mtime': '1' });
    await owner('COPY', '/box/a?multipart-manifest=get', { destination: 'box/manifest' });
    const copy = await owner('COPY', '/box/a', { destination: 'box/copy' });
    expect([await read('a'), await read('manifest'), copy.status]).toEqual([409, 409, 409]);
    expect((await owner('HEAD', '/box/a')).headers).toMatchObject({ 'x-object-manifest': 'box_segments/a/1/' });
  });

  it('is empty if it was stored before its segments, also after a change of metadata', async () => {
    const session = await newSession();
    await upload(session, 'dynamic', 'a', '');
    await session.owner('POST', '/box/a', { 'x-object-manifest': 'box_segments/a/1/', 'x-object-meta-mtime': '1' });
    expect(await session.read('a')).toBe('');
  });

  it('returns without a segment that was deleted long before it', async () => {
    const session = await newTrash();
    await upload(session, 'dynamic', 'a', 'xy');
    await session.owner('DELETE', '/box_segments/a/1/0');
    session.clock.advance(2 * HOUR_MS);
    await session.owner('DELETE', '/box/a', OWN_CLIENT);
    await session.restore();
    expect(await session.read('a')).toBe('y');
  });
});
