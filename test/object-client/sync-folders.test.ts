/** Which files `sync` copies and deletes. */
import { chmodSync, linkSync, readFileSync, rmSync, statSync, symlinkSync, utimesSync, writeFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { text } from '../../src/gateway/object-http/exchange.ts';
import { lockPartial, partialPathOf } from '../../src/object-client/sync/partial-file.ts';
import { startGateway } from './support.ts';

const BOX = 'object:/demo/box';
const DELETE = { deletes: true };

describe('a folder', () => {
  it('keeps odd names, empty files and empty folders on a round trip, and is copied only once', async () => {
    const { sync, write, read, requests } = await startGateway();
    const names = ['a b+c', '100%', '%2F', 'x?y#z&', 'new\nline', ' lead ', 'é', 'e\u0301', '\ufeff💾', 'a\\b', '-r'];
    const files = [...names, '...', '__proto__.x', 'n'.repeat(255), 'deep/er/file'].map((name) => [name, name]);
    write(
      Object.fromEntries([...files, ['empty', ''], ['hollow/inner/', '']].map(([name, is]) => [`in/${name}`, is!])),
    );
    expect(await sync('in', `${BOX}/a b+%`)).toMatchObject({ files: 16, unchanged: 0 });
    expect(await sync(`${BOX}/a b+%`, 'out/new')).toMatchObject({ files: 16 });
    expect(read('out/new')).toEqual(read('in'));
    requests.length = 0;
    const nothing = { files: 0, transferredBytes: 0, unchanged: 16, deleted: 0 };
    expect(await sync('in/', `${BOX}/a b+%/`, DELETE)).toMatchObject(nothing);
    expect(await sync(`${BOX}/a b+%/`, 'out/new/', DELETE)).toMatchObject(nothing);
    // The listing decides for all files but the empty one.
    expect(requests.filter((line) => /box\/.*\//.test(line)).map((line) => line.split('/').at(-1))).toEqual([
      'empty',
      'empty',
    ]);
  });

  it('is not a prefix of other names', async () => {
    const { sync, store, write, read, names } = await startGateway();
    await store({ 'a/x': '1', ab: '2', 'ab/y': '3' });
    await sync(`${BOX}/a`, 'out');
    expect(read('out')).toEqual({ x: '1' });
    write({ 'in/z': '4' });
    await sync('in', `${BOX}/a`, DELETE);
    expect(await names()).toEqual(['a/z', 'ab', 'ab/y']);
  });

  it('is not changed by a dry run, which lists the changes', async () => {
    const { sync, store, write, read, path, requests } = await startGateway();
    write({ 'in/new': 'abc', 'in/same': '1', 'in/hollow/': '' });
    await store({ same: '1', 'old/x': '22' });
    const options = { ...DELETE, isDryRun: true };
    expect((await sync('in', BOX, options)).changes).toEqual([
      { action: 'copy', path: `${BOX}/new` },
      { action: 'delete', path: `${BOX}/old/x` },
      { action: 'mkdir', path: `${BOX}/hollow` },
    ]);
    expect(await sync('in', 'object:/demo/fresh', options)).toMatchObject({ files: 2, transferredBytes: 4 });
    expect(await sync(BOX, 'in', options)).toMatchObject({ files: 1, transferredBytes: 2, deleted: 2 });
    await sync(BOX, 'fresh', options);
    expect(requests.filter((line) => !/^(GET|HEAD)|[?]shares=check$/.test(line))).toEqual([]);
    expect(read('.')).toEqual({ 'in/new': 'abc', 'in/same': '1', 'in/hollow/': '' });
    expect(statSync(path('fresh'), { throwIfNoEntry: false })).toBeUndefined();
  });
});

describe('a file', () => {
  it('goes into a container or folder, or else gets the given name', async () => {
    const { sync, write, read, names } = await startGateway();
    write({ file: '1', 'out/': '' });
    for (const to of ['', '/folder/', '/renamed']) await sync('file', BOX + to);
    expect(await names()).toEqual(['file', 'folder/file', 'renamed']);
    for (const to of ['out', 'out/new/', 'out/renamed']) await sync(`${BOX}/folder/file`, to);
    expect(read('out')).toEqual({ file: '1', 'new/file': '1', renamed: '1' });
  });

  it('is compared by content, and its replacement keeps metadata and permissions', async () => {
    const { sync, write, path, request } = await startGateway();
    const change = (content: string) => {
      write({ file: content });
      utimesSync(path('file'), 1234.5, 1234.5);
      return sync('file', BOX);
    };
    await change('one');
    await sync(`${BOX}/file`, 'copy');
    chmodSync(path('copy'), 0o440);
    const metadata = { 'x-object-meta-os': Buffer.from('Débian').toString('latin1'), 'content-type': 'text/x-own' };
    await request('POST', 'box/file', undefined, { ...metadata, 'x-delete-after': '1000' });
    expect(await change('two')).toMatchObject({ files: 1, transferredBytes: 3 });
    const { headers } = await request('HEAD', 'box/file');
    expect(headers).toMatchObject({ ...metadata, 'x-object-meta-mtime': '1234.500000' });
    expect(headers).toMatchObject({ etag: 'b8a9f715dbb64fd5c56e7783c6820a61' });
    expect(headers).not.toHaveProperty('x-delete-at');
    await sync(`${BOX}/file`, 'copy');
    expect(readFileSync(path('copy'), 'utf8')).toBe('two');
    expect(statSync(path('copy'))).toMatchObject({ mtimeMs: 1_234_500, mode: 0o100440 });
  });
});

describe('a download', () => {
  it('writes nothing outside its folder, copies the rest, and deletes nothing', async () => {
    const { sync, store, write, read, path } = await startGateway();
    const bad = ['../up', '/absolute', 'a/../../up', 'a//b', './dot', 'slash/', 'n'.repeat(256), 'both', 'dir'];
    const linked = ['link/victim', 'link/new/file', 'pointer', 'plain/file'];
    await store(Object.fromEntries([...bad, ...linked, 'both/inner', 'good'].map((name) => [name, 'new'])));
    write({ 'outside/victim': 'old', 'out/extra': 'old', 'out/plain': 'old', 'out/dir/': '' });
    symlinkSync('../outside', path('out/link'));
    symlinkSync('../outside/victim', path('out/pointer'));
    const before = read('.');
    const error = await sync(BOX, 'out', DELETE).catch((thrown) => thrown);
    expect(error.message).toMatch(/^13 paths failed:/);
    expect(error.message).toContain(`${BOX}/../up cannot be a local file: it has '..' as a part`);
    expect(error.message).toContain(`${BOX}/both is both an object and a folder`);
    expect(error.hint).toContain('nothing was deleted');
    expect(read('.')).toEqual({ ...before, 'out/good': 'new', 'out/both/inner': 'new' });
  });

  it.each([symlinkSync, linkSync])('does not write through a link in the place of its partial file', async (link) => {
    const { sync, store, write, read, path } = await startGateway();
    await store({ file: 'new' });
    write({ victim: 'old', 'out/': '' });
    link(path('victim'), partialPathOf(path('out/file')));
    await sync(BOX, 'out');
    expect(read('.')).toEqual({ victim: 'old', 'out/file': 'new' });
  });

  it('leaves the partial file of another run alone, and deletes a stale one', async () => {
    const { sync, store, write, read, path, names } = await startGateway();
    await store({ file: 'new' });
    write({ 'out/': '' });
    const partial = partialPathOf(path('out/other'));
    writeFileSync(partial, 'part');
    const lock = await lockPartial(partial);
    await expect(sync(`${BOX}/file`, 'out/other')).rejects.toMatchObject({ code: 'in-use' });
    await sync(BOX, 'out', DELETE);
    expect(readFileSync(partial, 'utf8')).toBe('part');
    lock?.release();
    await sync('out', BOX);
    expect(await names()).toEqual(['file']);
    await sync(BOX, 'out', DELETE);
    expect(read('out')).toEqual({ file: 'new' });
  });
});

describe('--delete', () => {
  it('removes extraneous files and folders, but no symbolic link and no counterpart of one', async () => {
    const { sync, store, write, read, path, names, warnings } = await startGateway();
    await store({ 'link/x': '1', link: '1', linked: '1', 'gone/x': '1', hollow: 'was a file' });
    write({ 'in/kept': '1', 'in/hollow/': '', 'outside/victim': '1' });
    symlinkSync('../outside', path('in/link'));
    expect(await sync('in', BOX, DELETE)).toMatchObject({ files: 1, deleted: 3, skipped: 1 });
    expect(await names()).toEqual(['hollow/', 'kept', 'link', 'link/x']);
    expect(warnings).toEqual([expect.stringContaining('in/link')]);

    await store({ 'down/kept': '1' });
    write({ 'out/a/b/c': '1', 'out/holder/x': '1' });
    symlinkSync('../../outside/victim', path('out/holder/link'));
    expect(await sync(`${BOX}/down`, 'out', DELETE)).toMatchObject({ deleted: 4 });
    expect(read('out')).toEqual({ kept: '1', 'holder/link': 'special' });
  });

  it('does nothing if the source is missing', async () => {
    const { sync, store, write, read, names } = await startGateway();
    await store({ ab: '1' });
    write({ 'out/file': '1' });
    await expect(sync('missing', BOX, DELETE)).rejects.toMatchObject({ code: 'not-found' });
    for (const from of ['object:/demo/missing', `${BOX}/a`, `${BOX}/a/`, `${BOX}/ab/`])
      await expect(sync(from, 'out', DELETE)).rejects.toMatchObject({ code: 'not-found' });
    await expect(sync(BOX, 'out', { ...DELETE, user: 'other:bob' })).rejects.toMatchObject({ code: 'forbidden' });
    expect([await names(), read('out')]).toEqual([['ab'], { file: '1' }]);
  });

  it('does nothing after a failed listing or transfer', async () => {
    const { sync, store, write, read, path, names, intercept } = await startGateway();
    await store({ remote: '1' });
    write({ 'in/local': '1' });
    const failOn = (pattern: RegExp) =>
      intercept(async ({ url }, handle) => (pattern.test(url) ? text(500, 'Damaged.') : handle()));
    for (const pattern of [/marker=remote/, /box\/(local|remote)/]) {
      failOn(pattern);
      await expect(sync('in', BOX, DELETE)).rejects.toThrow('Damaged (HTTP 500)');
      await expect(sync(BOX, 'in', DELETE)).rejects.toThrow('Damaged (HTTP 500)');
    }
    expect([await names(), read('in')]).toEqual([['remote'], { local: '1' }]);

    intercept();
    const misnamed = Buffer.from(`${path('in')}/caf\xe9`, 'latin1');
    writeFileSync(misnamed, '1');
    await expect(sync('in', BOX, DELETE)).rejects.toThrow('an object name must be UTF-8');
    rmSync(misnamed);
    expect(await names()).toEqual(['local', 'remote']);
  });

  it('keeps the segments of the large objects that stay', async () => {
    const { sync, store, write, request, names } = await startGateway();
    const content = 'x'.repeat((1 << 20) + 1);
    await store({ 'parts/dynamic/1': content, 'parts/static': content, 'parts/unused': '1' });
    await request('PUT', 'box/dynamic', '', { 'x-object-manifest': 'box/parts/dynamic/' });
    await request('PUT', 'box/static?multipart-manifest=put', JSON.stringify([{ path: '/box/parts/static' }]));
    expect(await sync(BOX, 'out')).toMatchObject({ files: 5, bytes: 4 * content.length + 1 });
    write({ 'in/dynamic': content, 'in/static': content });
    expect(await sync('in', BOX, DELETE)).toMatchObject({ files: 0, deleted: 1 });
    expect(await names()).toEqual(['dynamic', 'parts/dynamic/1', 'parts/static', 'static']);
    await request('PUT', 'box/dynamic', 'a body', { 'x-object-manifest': 'box/parts/dynamic/' });
    expect(await sync('in', BOX, DELETE)).toMatchObject({ files: 0, deleted: 0 });
    await request('PUT', 'box/dynamic', '', { 'x-object-manifest': 'box/parts/dynamic/' });
    write({ 'in/dynamic': '' });
    expect(await sync('in', BOX, DELETE)).toMatchObject({ files: 1, deleted: 1 });
  });
});

describe('a shared folder', () => {
  it('is synchronized in both directions, and nothing outside the shared paths is deleted', async () => {
    const { sync, store, write, read, request, names } = await startGateway();
    await store({ 'a/x': '1', 'a/secret/y': '2', 'private/z': '3' });
    await request('POST', 'box/a?update', undefined, { 'x-object-sharing': 'write=other' });
    await request('POST', 'box/a/secret?update', undefined, { 'x-object-sharing': 'read=demo:carl' });
    const outside = { 'a/secret/y': 'own', 'private/z': 'own', ab: 'own', 'hollow/': '' };
    write(Object.fromEntries(Object.entries({ ...outside, 'a/gone': '' }).map(([name, is]) => [`out/${name}`, is])));
    const asBob = { ...DELETE, user: 'other:bob' };
    expect(await sync(BOX, 'out', asBob)).toMatchObject({ files: 1, deleted: 1 });
    expect(read('out')).toEqual({ ...outside, 'a/x': '1' });
    await expect(sync(`${BOX}/private`, 'out', asBob)).rejects.toMatchObject({ code: 'forbidden' });

    write({ 'in/large': Buffer.alloc(2 << 20).fill('data', 0, 4) });
    expect(await sync('in', `${BOX}/a`, asBob)).toMatchObject({ files: 1, deleted: 1 });
    expect(await names()).toEqual(['a/', 'a/large', 'a/secret/y', 'private/z']);
  });
});
