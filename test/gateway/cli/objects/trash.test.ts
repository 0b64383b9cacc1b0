/** The trash commands, against a gateway in this process. */
import { renameSync } from 'node:fs';
import { expect, it, vi } from 'vitest';
import { json, text } from '../../../../src/gateway/object-http/exchange.ts';
import { parseLocation } from '../../../../src/object-client/location.ts';
import { copyObjects } from '../../../../src/object-client/objects/change.ts';
import { withSession } from '../../../../src/object-client/session.ts';
import { startGateway } from '../../../object-client/support.ts';
import { cliInProcess } from '../in-process.ts';

/** In a command, `@` stands for the bucket. */
async function start(objects: Record<string, string>) {
  const gateway = await startGateway();
  await gateway.store(objects);
  const run = (line: string) => {
    for (const [name, value] of Object.entries(gateway.sessionOf().environment)) vi.stubEnv(name, value);
    return cliInProcess(['objects', ...line.replaceAll('@', 'object:/demo/box').split(' ')]);
  };
  const output = async (line: string) => {
    const { status, stdout, stderr } = await run(line);
    return status === 0 ? stdout.trim() : `failed: ${stderr}`;
  };
  expect(await output('trash @ 30d')).toBe('object:/demo/box keeps deleted and overwritten objects for 30d.');
  return { ...gateway, run, output };
}

it('restores a name or a folder, and never a prefix', async () => {
  const { output, run, names } = await start({ 'a/x': '1', 'a/y/z': '2', ab: '3', c: '4' });
  await output('rm @ -r');
  expect((await run('ls @/a --deleted --json')).json).toMatchObject([{ name: 'a/x', bytes: 1 }, { name: 'a/y/z' }]);
  for (const path of ['@', '@/a']) expect(await output(`restore ${path}`)).toMatch(/^failed.*--recursive/s);
  expect(await output('restore @/typo -r')).toMatch(/^failed.*is not in the trash/);
  expect(await output('restore @/a -r')).toBe('Restored 2 objects.');
  expect(await output('restore @/a -r')).toBe('Nothing to restore.');
  expect(await output('restore @/a -r --at 2020-01-01')).toContain('beyond the retention');
  expect(await output('restore @/c')).toBe('Restored 1 object.');
  expect(await names()).toEqual(['a/x', 'a/y/z', 'c']);
});

it('says that a deleted object stays in the trash because its name is in use', async () => {
  const { output, store } = await start({ 'a/x': '1', 'a/y': '2' });
  await output('rm @/a -r');
  await store({ 'a/x': 'new' });
  expect(await output('restore @/a -r')).toMatch(/^Restored 1 object.\n.*1 object whose name is in use.*--to NAME/);
  expect(await output('restore @/a/x')).toMatch(/^Nothing to restore.\n.*1 object whose name is in use/);
  expect(await output('restore @/a/y')).toBe('Nothing to restore.');
});

it('deletes only after confirmation, and shows the quota', async () => {
  const { output, index } = await start({ a: '1', b: '22', c: '333' });
  await index.changeAccount({ account: 'demo', headers: {}, quota: { bytes: 1024 } });
  await output('rm @/a @/b');
  for (const line of ['trash @ 1d', 'empty-trash @']) expect(await output(line)).toMatch(/^failed.*--yes/s);
  for (const line of ['usage', 'ls object:/demo'])
    expect(await output(line)).toContain('uses 6 bytes of its quota of 1K. The trash takes 3 bytes.');
  expect(await output('trash @ 2d --yes')).toContain('for 2d.');
  expect(await output('empty-trash @/b --yes')).toBe('Deleted 1 version, and freed 2 bytes.');
  expect(await output('trash @ off')).toMatch(/is off.*Versioning is on.*take 1 byte/s);
});

it('lists no object that mv or sync has renamed', async () => {
  const { output, write, sync, path, names } = await start({ a: '1', 'd/x': '2' });
  write({ 'local/old/file': 'text' });
  await sync('local', 'object:/demo/box/s');
  renameSync(path('local/old'), path('local/new'));
  await sync('local', 'object:/demo/box/s', { deletes: true });
  for (const line of ['mv @/a @/b', 'mv @/d @/e']) await output(line);
  expect([await names(), await output('ls @ --deleted')]).toEqual([['b', 'e/x', 's/new/file'], 'No deleted objects.']);
});

it('names the buckets without `object:` in the warning for the files page', async () => {
  const { sessionOf } = await start({ a: '1' });
  const [from, to] = [parseLocation('object:/demo/box/a'), parseLocation('object:/demo/box2/a')];
  const onNotice = vi.fn();
  await withSession(sessionOf(), (session) =>
    copyObjects(session, from, to, { isMove: true, isRecursive: false, onNotice }),
  );
  expect(onNotice).toHaveBeenCalledWith(
    expect.stringContaining('object:/demo/box2 has no trash'),
    'Unlike “box”, “box2” has no trash, so a deletion there is final.',
  );
});

it("warns of a move out of the trash's protection, and names a missing trash", async () => {
  const { output } = await start({ 'a/x': '1', b: '2' });
  expect(await output('mv @/a @2/a')).toContain('object:/demo/box2 has no trash');
  expect(await output('mv @2/a @3/a')).not.toContain('trash');
  await output('rm @3/a/x');
  expect(await output('restore @3/a/x')).toMatch(/^failed.*its bucket has no trash/);
  await output('trash @2 1d');
  expect(await output('mv @/b @2/b')).not.toContain('trash');
});

it('restores a large object only together with its segments', async () => {
  const { output, request } = await start({ 'z/1': 'one', 'z/2': 'two' });
  await request('PUT', 'box/static?multipart-manifest=put', JSON.stringify([{ path: 'box/z/1' }, { path: 'box/z/2' }]));
  await request('PUT', 'box/dynamic', '', { 'x-object-manifest': 'box/z/' });
  await output('rm @ -r');
  for (const name of ['static', 'dynamic'])
    expect(await output(`restore @/${name}`)).toMatch(/^failed.*its segment object:\/demo\/box\/z\//);
  expect(await output('restore @ -r')).toBe('Restored 4 objects.');
  for (const name of ['static', 'dynamic']) expect(String((await request('GET', `box/${name}`)).body)).toBe('onetwo');
});

it('restores the segments that a Swift client has deleted with their manifest', async () => {
  const { output, request } = await start({ a: '1' });
  await request('PUT', 'box_segments');
  for (const part of '12') await request('PUT', `box_segments/large/${part}`, part);
  await request('PUT', 'box/large', '', { 'x-object-manifest': 'box_segments/large/' });
  for (const path of ['box/large', 'box_segments/large/2']) await request('DELETE', path);
  await output('restore @/large');
  expect(String((await request('GET', 'box/large')).body)).toBe('12');
  expect(await output('trash @ 60d')).not.toContain('box_segments');
  expect(await output('trash @_segments')).toContain('for 60d');
});

it.each([
  ['b', 'b'],
  ['@/b', 'b'],
  ['folder/', 'folder/a'],
  ['@', 'a'],
  ['folder', /is a folder/],
  ['object:/demo/other/b', /--to must be in/],
])('restores with --to %s', async (to, expected) => {
  const { output, run, names } = await start({ 'old/a': '1', 'folder/x': '2' });
  await output('rm @/old/a');
  const [{ deletionId }] = (await run('ls @ --deleted --json')).json;
  const result = await output(`restore @/old/a --deletion ${deletionId} --to ${to}`);
  expect(result).toMatch(typeof expected === 'string' ? 'Restored 1 object' : expected);
  expect(await names()).toEqual(typeof expected === 'string' ? [expected, 'folder/x'].sort() : ['folder/x']);
});

it('restores a deleted file and an earlier time under the new name of their folder', async () => {
  const { output, store, names, request } = await start({ 'P/kept': 'good', 'P/x': 'x' });
  await output('rm @/P/x');
  const at = new Date(Date.now() + 1).toISOString();
  await new Promise((resolve) => setTimeout(resolve, 3));
  await store({ 'P/kept': 'ruined' });
  await output('mv @/P @/Q');
  expect([await output('restore @/Q/x'), await output(`restore @ -r --at ${at}`)]).toEqual([
    'Restored 1 object.',
    'Restored 1 object.',
  ]);
  expect([await names(), String((await request('GET', 'box/Q/kept')).body)]).toEqual([['Q/kept', 'Q/x'], 'good']);
});

it('renames a folder at a gateway of version 0.7.0, restores with its safe option, and quotes a hint', async () => {
  const { output, intercept, requests, request, run } = await start({ 'P/kept': '', 'P/x': '' });
  intercept(async ({ url }, handle) => (url.endsWith('move=trash') ? text(400, 'Unknown phase.') : handle()));
  for (const line of ['rm @/P/x', 'mv @/P @/Q', 'restore @/P/x']) expect(await output(line)).not.toMatch(/^failed/);
  expect(requests.find((line) => line.includes('trash=restore'))).toContain('keep-access=true');
  await request('PUT', 'a;b');
  intercept(async ({ url }, handle) => (url.includes('_segments') ? json({ versioning: 'off' }) : handle()));
  expect((await run('trash object:/demo/a;b 30d')).stdout).toContain("trash 'object:/demo/a;b_segments' 30d");
});
