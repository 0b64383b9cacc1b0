/** What `objects cp` and `mv` do by default: to hidden content, to the destination's files, and to expiry times. */
import { setTimeout } from 'node:timers/promises';
import { describe, expect, it, vi } from 'vitest';
import { parseLocation } from '../../src/object-client/location.ts';
import { copyObjects } from '../../src/object-client/objects/change.ts';
import { Trash } from '../../src/object-client/objects/trash.ts';
import { withSession } from '../../src/object-client/session.ts';
import type { WorldParts } from '../gateway/swift/world.ts';
import { type Layout, NOTES, startMovers } from './movers.ts';

const at = (path: string) => parseLocation(`object:/demo/${path}`);

async function start(layout: Layout = NOTES, parts: Partial<WorldParts> = {}) {
  const movers = await startMovers(layout, parts);
  const cp = (from: string, to: string, options: Parameters<typeof copyObjects>[3] = {}) =>
    withSession(movers.sessionOf(), (session) =>
      copyObjects(session, at(from), at(to), { isRecursive: true, ...options }),
    );
  const read = async (path: string) => String((await movers.request('GET', path)).body);
  return { ...movers, cp, read, before: await movers.access() };
}

describe('a copy of hidden content', () => {
  it('stays hidden although the index does nothing for it, as that of version 0.7.0', async () => {
    const { cp, index, access, before, must } = await start();
    const copy = index.copy.bind(index);
    vi.spyOn(index, 'copy').mockImplementation(({ origin: _, ...request }, attempt) => copy(request, attempt));
    await cp('box/notes/private', 'box/notes/twin');
    await cp('box/notes/private', 'attic/open');
    await cp('box/notes/diary', 'box/notes/journal');
    expect(await access()).toEqual(before);
    await must('POST', 'attic', { 'x-container-read': '.r:*' });
    await expect(cp('box/notes/diary', 'attic/')).rejects.toThrow('more readers');
  });

  it('works below level 8', async () => {
    const { cp, users, access, before, paths } = await start(NOTES, { level: () => 7 });
    vi.spyOn(users.authentication, 'supports').mockResolvedValue(false);
    await cp('box/notes/private', 'box/notes/twin');
    await cp('box/notes/diary', 'box/notes/journal');
    expect([await access(), (await paths()).length]).toEqual([before, NOTES.files.length + 3]);
  });

  it('takes the readers of its destination with --expose', async () => {
    const { cp, access } = await start();
    await cp('box/notes/diary', 'attic/open/', { exposes: true });
    expect(await access()).toContain('bob box/notes/diary');
  });

  it('exposes only the files that a question has named', async () => {
    const { cp, access, before, share, put } = await start();
    await put('attic/open/pay');
    await share('attic/open/pay', 'read=other');
    const options = { shownFolder: 'open/' };
    await expect(cp('box/notes/private', 'attic/open', options)).rejects.toThrow('1 object would get more readers');
    await cp('box/notes/private', 'attic/open', { ...options, acceptsReaders: true });
    expect(await access()).toEqual([...before, 'bob box/notes/private/pay'].sort());
  });
});

it.each([
  [8, true],
  [7, false],
])('at level %i, the old name of a renamed hidden file is free: %s', async (level, isFree) => {
  const { mv, put, access, before } = await start(NOTES, { level: () => level });
  await mv('box/notes/diary', 'box/notes/journal');
  expect(await access()).toEqual(before);
  await put('box/notes/diary');
  expect((await access()).includes('bob box/notes/diary')).toBe(isFree);
});

it('a renamed file leaves its share for the objects below its old name', async () => {
  const { mv, access, before } = await start({ ...NOTES, files: [...NOTES.files, 'box/notes/diary/page'] });
  await mv('box/notes/diary', 'box/notes/journal');
  expect(await access()).toEqual(before);
});

it('a folder that is hidden from all merges into a shared one, and each file keeps its readers', async () => {
  const files = ['box/a/hr/pay', 'box/a/hr/old/pay', 'box/a/team/list'];
  const { mv, access, before, paths } = await start({
    files,
    shares: { 'box/a': 'read=other', 'box/a/hr/': 'read=.none' },
  });
  await mv('box/a/hr', 'box/a/team');
  expect([await access(), await paths()]).toEqual([
    before,
    ['box/a/team/list', 'box/a/team/old/pay', 'box/a/team/pay'],
  ]);
});

describe('a move into a folder', () => {
  const YEARS = { files: ['box/2026/a', 'box/2026/report', 'box/archive/report'], shares: {} };

  it('replaces no file that it has not named, unless the user confirms that', async () => {
    const { mv, cp, paths, read } = await start(YEARS);
    for (const source of ['box/2026', 'box/2026/report'])
      await expect(mv(source, 'box/archive/')).rejects.toMatchObject({ code: 'exists' });
    expect(await paths()).toEqual(YEARS.files);
    await cp('box/2026', 'box/archive/', { isMove: true, keepsExisting: false });
    expect(await read('box/archive/report')).toBe('box/2026/report');
  });

  it('replaces a file with the same content, but no large object that is listed like it', async () => {
    const { mv, must, paths } = await start(YEARS);
    await must('PUT', 'box/archive/report', { 'x-object-manifest': 'box/2026/a' }, '');
    await must('PUT', 'box/2026/report', {}, '');
    await expect(mv('box/2026', 'box/archive/')).rejects.toMatchObject({ code: 'exists' });
    await must('PUT', 'box/archive/report', {}, '');
    await mv('box/2026', 'box/archive/');
    expect(await paths()).toEqual(['box/archive/a', 'box/archive/report']);
  });

  it('replaces files in a bucket that keeps their versions', async () => {
    const { mv, must, read } = await start(YEARS);
    await must('POST', 'box', { 'x-versions-enabled': 'true' });
    await mv('box/2026', 'box/archive/');
    expect(await read('box/archive/report')).toBe('box/2026/report');
  });
});

describe('a restore', () => {
  async function startTrash() {
    const files = ['box/r/plan', 'box/r/pay', 'box/r/hr/list', 'box/r/hr/pay'];
    const world = await start({ files, shares: { 'box/r': 'read=other', 'box/r/hr/pay': 'read=other,third' } });
    await world.must('POST', 'box?trash=set&retention=3600');
    await setTimeout(2);
    const moment = new Date().toISOString();
    await setTimeout(2);
    const restore = (options: Parameters<Trash['restore']>[0] = {}) =>
      withSession(world.sessionOf(), (session) =>
        new Trash(session, at('box/r')).restore({ isRecursive: true, ...options }),
      );
    return { ...world, moment, restore };
  }

  it('does not return a reader from whom the folder of a deleted file was hidden', async () => {
    const { must, share, restore, access, paths } = await startTrash();
    await must('DELETE', 'box/r/hr/pay');
    await share('box/r/hr/', 'read=.none');
    await restore();
    expect(await paths()).toContain('box/r/hr/pay');
    expect(await access()).not.toContain('bob box/r/hr/pay');
  });

  it.each(['box/r/wages', 'box/own/wages', 'attic/wages'])('to a time before the hidden %s asks', async (path) => {
    const { mv, share, restore, access, moment } = await startTrash();
    await mv('box/r/pay', path);
    await share(path, 'read=.none');
    await expect(restore({ at: moment })).rejects.toThrow('gain readers');
    await restore({ at: moment, mayExpose: true });
    expect(await access()).toContain('bob box/r/pay');
  });

  it('asks for the old name of a hidden file that was deleted for good', async () => {
    const { mv, share, must, request, restore } = await startTrash();
    await mv('box/r/pay', 'box/r/wages');
    await share('box/r/wages', 'read=.none');
    const version = (await request('HEAD', 'box/r/wages')).headers['x-object-version-id'];
    await must('DELETE', `box/r/wages?version-id=${version}`);
    await expect(restore()).rejects.toThrow('gain readers');
  });
});

it('a copy does not expire with its source, but a moved object keeps its time', async () => {
  const { cp, mv, must, request } = await start();
  await must('PUT', 'box/scratch', { 'x-delete-after': '3600' }, 'result');
  await cp('box/scratch', 'box/copied');
  await mv('box/scratch', 'box/moved');
  const expires = async (name: string) => 'x-delete-at' in (await request('HEAD', `box/${name}`)).headers;
  expect([await expires('copied'), await expires('moved')]).toEqual([false, true]);
});

it('a copy whose response is lost does not take its own result for another file', async () => {
  const { cp, intercept, requests } = await start();
  intercept(async ({ method }, handle) => {
    const response = await handle();
    if (method !== 'PUT') return response;
    intercept();
    return { status: 503, headers: {} };
  });
  await cp('box/notes/plan', 'box/copy', { keepsExisting: true });
  expect(requests.filter((each) => each.startsWith('PUT'))).toHaveLength(2);
});

it('sync does not upload a renamed file whose copy the gateway refuses', async () => {
  const files = ['box/notes/pay', 'box/notes/open'];
  const shares = { 'box/notes': 'read=other;write=demo:carl' };
  const { write, sync, intercept, share, paths } = await start({ files, shares });
  write({ 'in/renamed': 'box/notes/pay', 'in/open': 'box/notes/open' });
  intercept(async ({ url }, handle) => {
    const response = await handle();
    if (url.includes('move=check')) await share('box/notes/pay', 'write=demo:carl');
    return response;
  });
  await expect(sync('in', 'object:/demo/box/notes', { user: 'demo:carl' })).rejects.toThrow('hidden object');
  expect(await paths()).not.toContain('box/notes/renamed');
});
