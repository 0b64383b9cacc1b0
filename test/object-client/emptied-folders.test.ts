/** The link and the share of a folder end with the folder's last file. */
import { describe, expect, it, vi } from 'vitest';
import { startMovers } from './movers.ts';

const start = (files: readonly string[], path = 'box/a/') =>
  startMovers({ files: [...files, 'box/a.b', 'box/a0'], shares: {}, links: { [path]: 'L.folder' } });

type Movers = Awaited<ReturnType<typeof start>>;

const REMOVALS: Record<string, (movers: Movers, path: string) => Promise<unknown>> = {
  'a deletion': ({ must }, path) => must('DELETE', path),
  'the deletion of a version': ({ must }, path) => must('DELETE', `${path}?version-id=null`),
  'a plain move': ({ must }, path) => must('PUT', 'box/b/x', { 'x-move-from': path }, ''),
  "an owner's move": ({ mv }, path) => mv(path, 'attic/'),
  async 'an expiry'({ must, index }, path) {
    await must('POST', path, { 'x-delete-after': '1000' });
    const later = vi.spyOn(index.clock, 'wallMs').mockReturnValue(index.clock.wallMs() + 2_000_000);
    await index.expire(10).finally(() => later.mockRestore());
  },
};

it.each(Object.entries(REMOVALS))('%s of the last file ends the link and the share', async (_, remove) => {
  for (const path of ['box/a', 'box/a/']) {
    const movers = await start(['box/a/x', 'box/a/y/z'], path);
    await remove(movers, 'box/a/y/z');
    expect(await movers.access()).toEqual(['L.folder box/a/x']);
    await movers.share(path, 'read=other');
    await remove(movers, 'box/a/x');
    await movers.put('box/a/new');
    expect(await movers.access()).toEqual([]);
  }
});

it('a rename within the folder and an older version keep the link, but markers and the trash do not', async () => {
  const { must, mv, put, request, shares, access } = await start(['box/a/x']);
  await must('POST', 'box?trash=set&retention=3600');
  await mv('box/a/x', 'box/a/y');
  const { headers } = await request('PUT', 'box/a/y', 'newer');
  await must('DELETE', `box/a/y?version-id=${headers['x-object-version-id']}`);
  await put('box/a/');
  await must('PUT', 'box/a/z', { 'content-type': 'application/directory' }, '');
  expect(await shares()).toEqual({ 'box/a/': 'link' });
  await must('DELETE', 'box/a/y');
  await must('POST', 'box?trash=restore&keep-access=false');
  await must('HEAD', 'box/a/y');
  expect([await shares(), await access()]).toEqual([{}, []]);
});

it.each(['', '/'])("the link of a folder without files moves and ends with the marker 'a%s'", async (slash) => {
  const { must, mv, shares } = await start([], 'box/a');
  await must('PUT', `box/a${slash}`, { 'content-type': 'application/directory' }, '');
  await mv('box/a', 'box/b');
  expect(await shares()).toEqual({ 'box/b': 'link' });
  await must('DELETE', `box/b${slash}`);
  expect(await shares()).toEqual({});
});

it.each([1, 39, 17])(
  'concurrent deletions with a stride of %i end the link only if they leave nothing',
  async (stride) => {
    const names = Array.from({ length: 40 }, (_, each) => `a/${100 + ((each * stride) % 40)}`);
    for (const kept of [[], ['a/120x']]) {
      const { index, shares } = await start([...names, ...kept].map((name) => `box/${name}`));
      await index.removeAll({ account: 'demo', doomed: names.map((name) => ({ container: 'box', name })) });
      expect(Object.keys(await shares())).toHaveLength(kept.length);
    }
  },
);

it('one deletion ends the links of all levels, and scans nothing outside a linked folder', async () => {
  const folders = Array.from({ length: 32 }, (_, depth) => `box/${'d/'.repeat(depth + 1)}`);
  const links = Object.fromEntries(folders.map((path, depth) => [path, `L${depth}.folder`]));
  const file = `${folders.at(-1)}x`;
  const { must, shares, index } = await startMovers({ files: [file, 'box/e/x'], shares: {}, links });
  const scan = vi.spyOn(index.options.table, 'scan');
  await must('DELETE', 'box/e/x');
  expect(scan).not.toHaveBeenCalled();
  await must('DELETE', file);
  expect(await shares()).toEqual({});
});

describe('after a move that has stopped before it carried the link', () => {
  async function interrupted() {
    const movers = await start(['box/a/x']);
    await movers.interrupt('box/a', 'box/b', 2);
    expect(await movers.paths()).toContain('box/b/x');
    return movers;
  }

  it('a new folder with the old name neither gets the link nor ends it', async () => {
    const { put, access, mv, must } = await interrupted();
    await put('box/a/new');
    expect(await access()).toEqual([]);
    await expect(mv('box/a', 'box/c')).rejects.toThrow('unfinished move');
    await must('DELETE', 'box/a/new');
    await mv('box/a', 'box/b');
    expect(await access()).toEqual(['L.folder box/a/x']);
  });

  it.each([false, true])('a move back resumes the link unless the name is taken (%s)', async (isTaken) => {
    const { put, access, mv } = await interrupted();
    if (isTaken) await put('box/a/new');
    await mv('box/b', 'box/a');
    expect(await access()).toEqual(isTaken ? [] : ['L.folder box/a/x']);
  });

  it('the link does not follow to a folder that was deleted', async () => {
    const { must, mv, shares } = await interrupted();
    await must('DELETE', 'box/b/x');
    await mv('box/a', 'box/b');
    expect(await shares()).toEqual({});
  });
});
