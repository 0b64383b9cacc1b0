/** `objects ls`, `cp`, `mv` and `rm`. */
import { expect, it } from 'vitest';
import { text } from '../../src/gateway/object-http/exchange.ts';
import { Container } from '../../src/object-client/container.ts';
import { parseLocation } from '../../src/object-client/location.ts';
import { type ChangeOptions, copyObjects, removeObjects } from '../../src/object-client/objects/change.ts';
import { type ListOptions, listObjects } from '../../src/object-client/objects/list.ts';
import { withSession } from '../../src/object-client/session.ts';
import { startGateway } from './support.ts';

const RECURSIVE = { isRecursive: true };

/** Paths without `object:` are in the account `demo`. */
async function start(objects: Record<string, string>, user?: string) {
  const gateway = await startGateway();
  await gateway.store(objects);
  const at = (path: string) => parseLocation(path.startsWith('object:') ? path : `object:/demo/${path}`);
  const login = gateway.sessionOf(user);
  const cp = (from: string, to: string, options = {}) =>
    withSession(login, (session) => copyObjects(session, at(from), at(to), options));
  const list = (path: string, options?: ListOptions) =>
    withSession(login, (session) => listObjects(session, at(path), options));
  return {
    ...gateway,
    cp,
    list,
    revisions: (path: string) =>
      withSession(login, (session) => new Container(session, 'demo', 'box').listRevisions(path, path.endsWith('/'))),
    ls: async (path: string, options?: ListOptions) => (await list(path, options)).map(({ name }) => name),
    mv: (from: string, to: string) => cp(from, to, { isMove: true }),
    rm: (path: string, options: ChangeOptions = {}) =>
      withSession(login, (session) => removeObjects(session, at(path), options)),
    content: async (path: string) => String((await gateway.request('GET', path)).body),
  };
}

it.each([
  ['demo:anna', 1],
  ['other:bob', 22],
])('rm by %s deletes a folder with %i single requests, and names what is denied', async (user, singles) => {
  const folder = Array.from({ length: 20 }, (_, each) => [`d/${each} %41+é\n`, '1']);
  const { rm, names, requests, request, index } = await start({ ...Object.fromEntries(folder), 'd/kept': '1' }, user);
  await request('POST', 'box/d?update', '', { 'x-object-sharing': 'write=other' });
  const Statement = { Effect: 'Deny', Principal: '*', Action: 's3:DeleteObject', Resource: 'arn:aws:s3:::box/d/kept' };
  const policy = { kind: 'policy', text: JSON.stringify({ Statement }) } as const;
  await index.changeConfiguration({ account: 'demo', container: 'box', ...policy });
  const progress: number[][] = [];
  const removal = rm('box/d', { ...RECURSIVE, onProgress: (...state) => progress.push(state) });
  await expect(removal).rejects.toMatchObject({ code: 'forbidden', hint: expect.stringContaining('21 of 22') });
  expect([await names(), progress.at(-1)]).toEqual([['d/kept'], [22, 22]]);
  expect(requests.filter((line) => line.startsWith('DELETE'))).toHaveLength(singles);
});

it('ls and rm take a name or a folder, and never a prefix', async () => {
  const { ls, rm } = await start({ a: '1', 'a.b': '1', 'a/x': '1', 'a/y/z': '1', 'ab/x': '1' });
  expect(await ls('box/a')).toEqual(['a', 'a/x', 'a/y/z']);
  expect(await ls('box/a/', { isShallow: true })).toEqual(['a/x', 'a/y/']);
  for (const path of ['box', 'box/a/', 'box/ab'])
    await expect(rm(path)).rejects.toMatchObject({ code: 'invalid-argument' });
  for (const path of ['none', 'box/a.', 'box/a.b/'])
    for (const command of [ls, rm]) await expect(command(path)).rejects.toMatchObject({ code: 'not-found' });
  expect(await rm('box/a/', RECURSIVE)).toBe(2);
  expect(await ls('box')).toEqual(['a', 'a.b', 'ab/x']);
  expect([await rm('box/a'), await rm('box', RECURSIVE), await ls('box')]).toEqual([1, 2, []]);
});

it('cp and mv place objects and folders as sync does, with their metadata', async () => {
  const { ls, cp, mv, request } = await start({ 'd/é %2F?': '1', 'd/e/': '' });
  await request('PUT', 'box/d', '', { 'content-type': 'application/directory' });
  await request('PUT', 'box/file', '2', { 'x-object-meta-os': 'linux' });
  await expect(cp('box/file', 'box/d')).rejects.toThrow('is a folder');
  await expect(mv('box/d', 'box/file')).rejects.toThrow('is not a folder');
  await cp('box/file', 'box/d/');
  expect(await mv('box/d', 'box/n')).toBe(4);
  expect(await ls('box')).toEqual(['file', 'n', 'n/e/', 'n/file', 'n/é %2F?']);
  await cp('box/n', 'fresh', RECURSIVE);
  expect(await ls('fresh')).toEqual(['e/', 'file', 'é %2F?']);
  expect((await request('HEAD', 'fresh/file')).headers).toMatchObject({ 'x-object-meta-os': 'linux' });
});

it('mv refuses what would lose content', async () => {
  const { mv, request, content } = await start({ 'a/x': '1', 'a/a/x': '2' });
  await expect(mv('box/a/x', 'box/a/')).rejects.toThrow('both a source and a destination');
  await expect(mv('box/a', 'box')).rejects.toThrow('both a source and a destination');
  await request('PUT', 'box/a/large', '', { 'x-object-manifest': 'box/a/a/' });
  await expect(mv('box/a', 'box/b')).rejects.toThrow('is a segment');
  await mv('box/a/large', 'box/large');
  expect(await content('box/large')).toBe('2');
});

it('mv takes no object for a folder, and no folder for an object', async () => {
  const { mv, request, content } = await start({ file: '1', 'implied/x': '2', 'odd/': '3' });
  await expect(mv('box/file', 'box/implied')).rejects.toThrow('is a folder');
  await expect(mv('box/odd', 'fresh')).rejects.toThrow('would have no name');
  await request('PUT', 'box/d/x', '', { 'content-type': 'application/directory' });
  await expect(mv('box/d', 'box/implied')).rejects.toThrow('implied/x is not a folder');
  expect([await content('box/implied/x'), await content('box/odd/')]).toEqual(['2', '3']);
});

it('mv leaves the segments below the name of their large object', async () => {
  const { cp, request } = await start({ 'large/1': '1' });
  await request('PUT', 'box/large', '', { 'x-object-manifest': 'box/large/' });
  for (const from of ['box/large', 'box/large/'])
    await expect(cp(from, 'box/new', { ...RECURSIVE, isMove: true })).rejects.toThrow('is a segment');
});

it.each([
  ['?multipart-manifest=put', '[{"path":"box/disk"},{"path":"box/disk.more"}]', {}],
  ['?multipart-manifest=put', '[{"path":"box/nested"},{"path":"box/disk.more"}]', {}],
  ['', '', { 'x-object-manifest': 'box/disk' }],
])('mv does not replace a segment with its own manifest (%#)', async (query, body, headers) => {
  const { mv, cp, request, content } = await start({ disk: '1', 'disk.more': '2' });
  await request('PUT', 'box/nested?multipart-manifest=put', '[{"path":"box/disk"}]');
  await request('PUT', `box/joined${query}`, body, headers);
  const error = await mv('box/joined', 'box/disk').catch(String);
  expect([await content('box/disk'), error]).toEqual(['1', expect.stringContaining('segment')]);
  await cp('box/joined', 'box/disk');
  expect(await content('box/disk')).toBe('12');
});

it('a deletion and an overwrite can be undone', async () => {
  const { list, cp, rm, store, request, content, intercept, handler } = await start({ a: 'first', ab: '1' });
  await request('POST', 'box', undefined, { 'x-versions-enabled': 'true' });
  await store({ a: 'second' });
  await rm('box/a');
  await expect(rm('box/a')).rejects.toMatchObject({ code: 'not-found' });
  // Each version is on a page of its own.
  intercept((sent, handle) =>
    /versions=(?!.*limit)/.test(sent.url) ? handler.handle({ ...sent, url: `${sent.url}&limit=1` }) : handle(),
  );
  const versions = await list('box/a', { hasVersions: true });
  expect(versions).toMatchObject([{ kind: 'delete-marker', latest: true }, { bytes: 6 }, { versionId: 'null' }]);
  const { versionId } = versions[0]!;
  await expect(cp('box/a', 'box/a', { versionId })).rejects.toThrow('is a delete marker');
  await rm('box/a', { versionId });
  await expect(rm('box/a', { versionId })).rejects.toThrow('has no version');
  await expect(rm('box/a', { versionId: '' })).rejects.toThrow('is not a version id');
  expect(await content('box/a')).toBe('second');
  await rm('box/a');
  await store({ 'a/x': '1' });
  await cp('box/a', 'box/a', { versionId: 'null' });
  expect(await content('box/a')).toBe('first');
});

it('a reader copies from a share to its own account, but neither moves nor deletes', async () => {
  const { ls, cp, mv, rm, request } = await start({ 'a/x': '1', secret: '2' }, 'other:bob');
  await request('POST', 'box/a?update', undefined, { 'x-object-sharing': 'read=other' });
  await cp('box', 'object:/other/own', RECURSIVE);
  await expect(mv('box/a/x', 'object:/other/own')).rejects.toMatchObject({ code: 'forbidden' });
  for (const path of ['box/a', 'box/secret'])
    await expect(rm(path, RECURSIVE)).rejects.toMatchObject({ code: 'forbidden' });
  expect([await ls('box/a/x'), await ls('object:/other/own')]).toEqual([['a/x'], ['a/x']]);
});

it('a move whose response is lost is reported, and stops no other', async () => {
  const { mv, ls, intercept } = await start({ 'a/x': '1', 'a/y': '2' });
  intercept(async ({ url }, handle) => {
    const response = await handle();
    return url.endsWith('b/x') && response.status === 201 ? text(502, 'Lost.') : response;
  });
  await expect(mv('box/a', 'box/b')).rejects.toMatchObject({
    code: 'timeout',
    hint: expect.stringContaining('1 of 2'),
  });
  expect(await ls('box')).toEqual(['b/x', 'b/y']);
});

it.each([true, false])('replaces only the agreed revision of a file (move: %s)', async (isMove) => {
  const { cp, store, request, revisions, content } = await start({ a: 'mine', bb: 'other' });
  await request('POST', 'box', '', { 'x-versions-enabled': 'true' });
  const changes: ((versionId: string) => Promise<unknown>)[] = [
    () => store({ b: 'theirs' }),
    () => request('POST', 'box/b?update', '', { 'x-object-meta-note': 'theirs' }),
    (versionId) => request('DELETE', `box/b?version-id=${versionId}`),
  ];
  const replace = (replaces: unknown) => cp('box/a', 'box/b', { isMove, keepsExisting: true, replaces });
  for (const change of changes) {
    const { headers } = await request('PUT', 'box/b', `seen ${changes.indexOf(change)}`);
    const seen = await revisions('b');
    expect([...seen.keys()]).toEqual(['b']);
    await expect.poll(Date.now).toBeGreaterThan(seen.get('b')!.modifiedAtMs);
    await change(String(headers['x-object-version-id']));
    const changed = await content('box/b');
    await expect(replace(seen)).rejects.toMatchObject({ code: 'exists', message: expect.stringContaining('changed') });
    expect([await content('box/a'), await content('box/b')]).toEqual(['mine', changed]);
  }
  await replace(await revisions('b'));
  expect(await content('box/b')).toBe('mine');
});

it('replaces the agreed files of a folder, also large and deleted ones, unless another has changed', async () => {
  const files = { 'a/gone': '1', 'a/large': '1', 'a/x': '1', 'b/gone': '2', 'b/x': '2', part: '2' };
  const { cp, rm, store, request, revisions, content, names } = await start(files);
  await request('PUT', 'box/b/large?multipart-manifest=put', '[{"path":"/box/part"}]');
  const replace = (replaces: unknown) => cp('box/a', 'box/b', { isMove: true, keepsExisting: true, replaces });
  const outdated = await revisions('b/');
  await store({ 'b/x': '3' });
  await expect(replace(outdated)).rejects.toMatchObject({ code: 'exists' });
  expect([await content('box/b/gone'), await content('box/b/x')]).toEqual(['2', '3']);
  const seen = await revisions('b/');
  await rm('box/b/gone');
  await replace(seen);
  expect(await names()).toEqual(['b/gone', 'b/large', 'b/x', 'part']);
  for (const name of ['gone', 'large', 'x']) expect(await content(`box/b/${name}`)).toBe('1');
});

it('keepsExisting merges folders, but replaces no file', async () => {
  const { cp, rm, names, content } = await start({ 'a/': '', 'a/x': '1', 'a/y': '1', 'b/': '', 'b/y': '2' });
  const options = { isMove: true, keepsExisting: true };
  for (const name of ['', '/y'])
    await expect(cp(`box/a${name}`, `box/b${name}`, options)).rejects.toMatchObject({ code: 'exists' });
  expect([await content('box/a/x'), await content('box/b/y')]).toEqual(['1', '2']);
  await rm('box/a/y');
  await cp('box/a', 'box/b', options);
  expect(await names()).toEqual(['b/', 'b/x', 'b/y']);
});
