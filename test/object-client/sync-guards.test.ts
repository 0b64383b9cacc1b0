/** What `sync` must leave alone, and the metadata that it must not keep. */
import { hash } from 'node:crypto';
import { linkSync, truncateSync, utimesSync } from 'node:fs';
import { gzipSync } from 'node:zlib';
import { describe, expect, it, vi } from 'vitest';
import { text } from '../../src/gateway/object-http/exchange.ts';
import { compileExclusions } from '../../src/object-client/sync/exclusions.ts';
import { image, startGateway } from './support.ts';

const BOX = 'object:/demo/box';
const DELETE = { deletes: true };

describe('a download', () => {
  it.each([
    ['replaced', 'changed during the run'],
    ['created', 'was created during the run'],
    ['old/extra', 'changed during the run'],
    ['old/renamed', 'changed during the run'],
    ['old/unknown', 'no error'],
  ])('keeps the file %s, which is saved during the run', async (name, message) => {
    const { sync, store, write, read, intercept } = await startGateway();
    await store({ replaced: 'new', created: 'new', renamed: 'same' });
    write({ 'out/replaced': 'old', 'out/old/extra': 'old', 'out/old/renamed': 'same' });
    const trigger = { replaced: 'replaced', created: 'created' }[name] ?? 'renamed';
    intercept(({ url }, handle) => {
      if (url.endsWith(`box/${trigger}`)) write({ [`out/${name}`]: 'an hour of work' });
      return handle();
    });
    expect(await sync(BOX, 'out', DELETE).then(() => 'no error', String)).toContain(message);
    expect(read('out')).toMatchObject({ renamed: 'same', [name]: 'an hour of work' });
  });

  it('does not take its own changes to hard links for edits', async () => {
    const { sync, store, write, read, path } = await startGateway();
    await store({ a: 'new', b: 'new' });
    write({ 'out/a': 'old' });
    for (const name of ['b', 'c', 'd']) linkSync(path('out/a'), path(`out/${name}`));
    await sync(BOX, 'out', DELETE);
    expect(read('out')).toEqual({ a: 'new', b: 'new' });
  });

  it('replaces a file by a folder only with --delete, and keeps its content until that has succeeded', async () => {
    const { sync, store, write, read, intercept } = await startGateway();
    await store({ 'a/x': 'new' });
    write({ 'out/a': 'old' });
    await expect(sync(BOX, 'out')).rejects.toThrow('is not a folder');
    intercept(async ({ url }, handle) => (url.includes('box/') ? text(500, 'Failed.') : handle()));
    await expect(sync(BOX, 'out', DELETE)).rejects.toThrow('Failed');
    expect(Object.values(read('out'))).toContain('old');
    intercept();
    await sync(BOX, 'out', DELETE);
    expect(read('out')).toEqual({ 'a/x': 'new' });
  });
});

describe('--exclude', () => {
  it.each([
    ['*.tmp', ['a.tmp', '.tmp', 'd/.a\n.tmp', 'a.tmp/x'], ['atmp', 'a.tmpl']],
    ['lost+found', ['lost+found/', 'd/lost+found/x'], ['lostfound']],
    ['cache/', ['cache/', 'd/cache/x'], ['cache', 'mycache/']],
    ['/a/*', ['a/x', 'a/x/y'], ['a', 'a/', 'd/a/x']],
    ['./a/**/z', ['a/z', 'a/b/c/z'], ['a/bz']],
    ['*.{tmp,l?g}', ['a.tmp', 'd/a.log'], ['a.tmpl', 'a.tmp,log']],
    ['{id}\\{a,b}', ['{id}{a,b}'], ['ida']],
    ['a/**', ['a/x', 'd/a/x/y'], ['a/', 'ab/x']],
    ['[!a-c]?\\*[', ['d💾*['], ['bx*[', 'd/*[', 'dxx[']],
  ])('%s', (glob, matching, others) => {
    expect([...matching, ...others].filter(compileExclusions([glob]))).toEqual(matching);
  });

  it('refuses a pattern that cannot work', () => {
    for (const glob of ['', '/', '../a', 'a//b', '[z-a]', '[[:digit:]]', '{a,{b,c}}', '{a/,b}', '{/a,b}'])
      expect(() => compileExclusions([glob])).toThrow(`--exclude '${glob}'`);
  });

  it('keeps names from being copied, moved or deleted', async () => {
    const { sync, store, write, read, names } = await startGateway();
    await store({ 'top/remote.tmp': 'one', 'top/cache/remote': '1', 'top/gone': '1' });
    write({ 'in/new': 'one', 'in/a.tmp': '1', 'in/cache/a': '1', 'out/d/local.tmp': 'one', 'out/d/gone': '1' });
    const options = { ...DELETE, excludes: ['*.tmp', '/cache/'] };
    await sync('in', `${BOX}/top`, options);
    await sync('in/a.tmp', BOX, options);
    expect(await names()).toEqual(['top/cache/remote', 'top/new', 'top/remote.tmp']);
    await sync(`${BOX}/top`, 'out', options);
    expect(read('out')).toEqual({ new: 'one', 'd/local.tmp': 'one' });
  });
});

describe.each([
  ['local', BOX],
  [BOX, 'local'],
])('from %s to %s', (from, to) => {
  it('--max-delete changes nothing above its limit, and counts the old names of renamed files', async () => {
    const { sync, store, write, read, names } = await startGateway();
    await store({ 'r/a': 'same', 'r/b': '1' });
    write({ 'local/l/a': 'same', 'local/l/b': '2' });
    await expect(sync(from, to, { ...DELETE, maxDeletions: 1 })).rejects.toThrow('is 2, which exceeds --max-delete 1');
    expect([await names(), read('local')]).toEqual([['r/a', 'r/b'], { 'l/a': 'same', 'l/b': '2' }]);
    await sync(from, to, { ...DELETE, maxDeletions: 2, confirmEmptying: async () => false });
    expect(await names()).toEqual(Object.keys(read('local')));
  });

  it('--delete asks if no file would stay', async () => {
    const { sync, store, write } = await startGateway();
    await store({ remote: '1' });
    write({ 'local/file': '2' });
    const confirmEmptying = vi.fn().mockResolvedValueOnce(false).mockResolvedValue(true);
    await expect(sync(from, to, { ...DELETE, confirmEmptying })).rejects.toMatchObject({ code: 'conflict' });
    expect(await sync(from, to, { ...DELETE, confirmEmptying })).toMatchObject({ files: 1, deleted: 1 });
    expect(confirmEmptying.mock.calls).toEqual([[1], [1]]);
  });
});

it('an upload drops the metadata that describes the old bytes', async () => {
  const { sync, store, write, request } = await startGateway();
  const stale = ['md5chksum', 's3cmd-attrs', 'sha256', 'content_hash', 'src_last_modified_millis', 'x-amz-iv'];
  const kept = ['hashtag', 'os', 'shared-with'];
  await store({});
  await request('PUT', 'box/file', 'old', {
    ...Object.fromEntries([...stale, ...kept].map((key) => [`x-object-meta-${key}`, 'value'])),
    'x-object-meta-custom': `v1:${hash('md5', 'old', 'base64')}`,
    'content-encoding': 'gzip',
  });
  const upload = async (content: string | Buffer) => {
    write({ file: content });
    await sync('file', BOX);
    const names = Object.keys((await request('HEAD', 'box/file')).headers);
    return new Set(names.flatMap((name) => /(?<=^x-object-meta-).*|^content-encoding/.exec(name) ?? []));
  };
  expect(await upload(gzipSync('new'))).toEqual(new Set([...kept, 'mtime', 'permissions', 'content-encoding']));
  expect(await upload('plain')).toEqual(new Set([...kept, 'mtime', 'permissions']));
});

it('an upload by hashmap renews the MD5s of rclone and s3cmd', async () => {
  const { sync, store, write, path, request } = await startGateway();
  const metadata = (content: string | Buffer, mtime: number) => ({
    'x-object-meta-md5chksum': hash('md5', content, 'base64'),
    'x-object-meta-s3cmd-attrs': `mode:33188/md5:${hash('md5', content)}/mtime:${mtime}`,
  });
  await store({});
  await request('PUT', 'box/file', 'old', metadata('old', 1));
  write({ file: image('a', 'b') });
  utimesSync(path('file'), 2, 2);
  await sync('file', BOX);
  expect((await request('HEAD', 'box/file')).headers).toMatchObject(metadata(image('a', 'b'), 2));
});

it.each([
  [2 << 20, undefined, {}, true],
  [2 << 20, false, {}, false],
  [257 << 20, undefined, {}, true],
])('an upload of %i bytes with --md5 %s over %j stores an MD5: %s', async (bytes, storesMd5, before, isStored) => {
  const { sync, store, write, path, request } = await startGateway();
  await store(before);
  write({ file: 'new' });
  truncateSync(path('file'), bytes);
  await sync('file', BOX, { storesMd5 });
  const { headers } = await request('HEAD', 'box/file');
  expect(['md5chksum', 's3cmd-attrs'].map((key) => `x-object-meta-${key}` in headers)).toEqual([isStored, isStored]);
});

it('the server drops an MD5 that a client repeats for other content', async () => {
  const { store, request } = await startGateway();
  const put = async (bytes: number) => {
    const hashmap = JSON.stringify({ bytes, hashes: [hash('sha256', '')] });
    await request('PUT', 'box/file?hashmap&format=json', hashmap, { 'x-object-meta-md5chksum': 'first' });
    return (await request('HEAD', 'box/file')).headers['x-object-meta-md5chksum'];
  };
  await store({});
  expect([await put(1), await put(1), await put(2)]).toEqual(['first', 'first', undefined]);
});
