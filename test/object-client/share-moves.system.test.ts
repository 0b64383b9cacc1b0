/** `objects mv` carries shares and links, and exposes nothing that a share hides. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { Step } from '../../src/objects/index/step.ts';
import { SHARING_LIMITS } from '../../src/objects/sharing/grants.ts';
import { send } from '../gateway/swift/client.ts';
import { NOTES, startMovers } from './movers.ts';

const RENAME = ['box/notes/private', 'box/notes/2026'] as const;
const without = (access: readonly string[], lost: readonly string[]) => access.filter((each) => !lost.includes(each));

it.each([
  ['box/notes', 'attic/open/n', []],
  [...RENAME, []],
  ['box/notes/diary', 'attic/open/', []],
  ['box/notes/private/old', 'box/notes/old', ['eve box/notes/private/old/pay']],
  ['box/notes/private/old', 'box/notes', ['eve box/notes/private/old/pay']],
  ['box/notes', 'box/notes/sub', []],
])('a move from %s to %s exposes nothing after any step, and a repetition finishes it', async (from, to, lost) => {
  const outcomes = new Set<string>();
  for (let [steps, isCut] = [0, true]; isCut; steps++) {
    const { access, interrupt, mv, shares, paths } = await startMovers(NOTES);
    const before = await access();
    isCut = await interrupt(from, to, steps);
    expect(without(await access(), before)).toEqual([]);
    if (isCut) await mv(from, to);
    expect(await access()).toEqual(without(before, lost));
    outcomes.add(JSON.stringify([await shares(), await paths()]));
  }
  expect(outcomes.size).toBe(1);
});

it('leaves at the old name only a share that hides, which yields to a move back', async () => {
  const { mv, shares, put, access } = await startMovers(NOTES);
  const before = await access();
  await mv('box/notes/', 'box/n');
  expect(Object.keys(await shares()).join()).not.toContain('notes');
  await mv('box/n/private', 'box/n/2026');
  await mv('box/n/2026', 'box/n/private');
  await mv('box/n/diary', 'box/n/journal');
  await put('box/n/2026/late');
  await mv('box/n', 'box/notes');
  expect(await access()).toEqual(before);
});

it('an interrupted move can be taken back, but not passed on', async () => {
  const { mv, interrupt, access } = await startMovers(NOTES);
  const before = await access();
  await interrupt('box/notes', 'box/n', 4);
  await expect(mv('box/n', 'box/other')).rejects.toThrow('unfinished move');
  await mv('box/n', 'box/notes');
  expect(await access()).toEqual(before);
});

it('a revocation, a new share and another move hold during a move', async () => {
  const files = ['box/a/1/x', 'box/a/2/x', 'box/a/3/x', 'box/vault/key'];
  const shares = { 'box/a': 'read=other,third', 'box/a/2': 'read=*', 'box/vault': 'read=.none' };
  const { mv, interrupt, access, share } = await startMovers({ files, shares });
  await interrupt('box/a', 'box/b', 4);
  await share('box/a/2', '');
  await share('box/a', 'read=other');
  await share('box/a/1', 'read=.none');
  await mv('box/vault/key', 'box/b/');
  await mv('box/a', 'box/b');
  expect(await access()).toEqual(['bob box/a/3/x']);
});

it('a revocation between the plan and its step holds', async () => {
  const { mv, interrupt, access, share, index } = await startMovers(NOTES);
  await interrupt(...RENAME, 3);
  const run = index.steps.run.bind(index.steps);
  vi.spyOn(index.steps, 'run').mockImplementationOnce(async (...call) => {
    await share('box/notes/private/', 'read=.none');
    return run(...call);
  });
  await mv(...RENAME);
  expect((await access()).join()).not.toContain('private');
});

it('an upload during the move keeps the shares at the source, and finishing needs no free space', async () => {
  const { mv, put, intercept, access, interrupt } = await startMovers(NOTES);
  const before = await access();
  intercept(({ url }, handle) => (url.endsWith('finish') ? put('box/notes/private/late').then(handle) : handle()));
  await expect(mv(...RENAME)).rejects.toThrow('notes/private/: It still has objects');
  intercept();
  await interrupt(...RENAME, 1);
  const grow = vi.spyOn(Step.prototype, 'grow');
  onTestFinished(() => grow.mockRestore());
  await mv(...RENAME);
  expect(grow).not.toHaveBeenCalled();
  expect(await access()).toEqual([...before, 'eve box/notes/private/late'].sort());
});

it('refuses a destination whose objects, shares or links do not fit, and merges equal shares', async () => {
  const files = [...NOTES.files, 'box/mine/secret', 'box/linked'];
  const links = { ...NOTES.links, 'box/linked': 'L', 'box/empty': 'E.folder' };
  const { mv, shares, paths, share, access } = await startMovers({ ...NOTES, files, links });
  const before = [await shares(), await paths()];
  for (const [from, to, problem] of [
    ['box/notes', 'box/mine', 'already has'],
    ['box/notes', 'attic/open', 'already has'],
    ['box/notes', 'attic', 'cannot move'],
    ['box/notes/private', 'attic/open', 'cannot move'],
    ['box/notes/private', 'box/empty', 'cannot move'],
    ['box/notes/plan', 'box/linked', 'cannot move'],
    ['box/notes/diary', 'box/linked', 'hidden object'],
    ['box/notes/private/pay', 'box/linked', 'hidden object'],
    ['box/notes', `box/${'d/'.repeat(31)}d`, 'limits'],
  ] as const)
    await expect(mv(from, to), `${from} ${to}`).rejects.toThrow(problem);
  expect([await shares(), await paths()]).toEqual(before);
  await share('box/mine', 'read=third');
  const merged = await access();
  await mv('box/notes/private', 'box/mine');
  expect(await access()).toEqual(merged);
});

it('what no share hides takes the readers of its destination, and --expose does that for the rest', async () => {
  const files = [...NOTES.files, 'box/draft'];
  const { mv, access } = await startMovers({ files, shares: NOTES.shares });
  const before = await access();
  await mv('box/draft', 'box/notes/');
  await mv('box/notes/private/old', 'box/notes/old', { exposes: true });
  expect(without(await access(), before)).toEqual(['bob box/draft', 'bob box/notes/private/old/pay']);
});

it.each([
  ['attic', null, 'hidden object'],
  ['attic', { Effect: 'Allow', Action: 's3:GetObject' }, 'hidden object'],
  ['box', { Effect: 'Deny', Action: 's3:GetObject', Principal: { AWS: 'third' } }, 'hidden object'],
  ['attic', { Effect: 'Deny', Action: 's3:PutObjectAcl' }, 'policy of the destination'],
])('an ACL or a policy of %s stops the move, also at the gateway: %j', async (container, rule, problem) => {
  const { mv, must, index, paths, request } = await startMovers(NOTES);
  const Statement = [{ Principal: '*', Resource: `arn:aws:s3:::${container}/*`, ...rule }];
  const text = JSON.stringify({ Version: '2012-10-17', Statement });
  if (rule === null) await must('POST', container, { 'x-container-read': '.r:*' });
  else await index.changeConfiguration({ account: 'demo', container, kind: 'policy', text });
  const before = await paths();
  await expect(mv('box/notes', 'attic/n')).rejects.toThrow(problem);
  const headers = { 'x-move-from': 'box/notes/diary', 'x-keep-access': 'true' };
  expect((await request('PUT', 'attic/d', '', headers)).status).toBe(409);
  expect(await paths()).toEqual(before);
});

it('a recipient carries nothing, exposes nothing, and learns nothing about other paths', async () => {
  const shares = { ...NOTES.shares, 'box/notes': 'read=other;write=third', 'box/notes/private/': 'write=third' };
  const { mv, sessionOf, access, swift, readers } = await startMovers({ ...NOTES, shares });
  const [before, login] = [await access(), sessionOf('third:eve')];
  await expect(mv(...RENAME, { login })).rejects.toThrow('3 hidden objects');
  await expect(mv('box/notes/private/pay', 'box/notes/', { login })).rejects.toThrow('hidden object');
  await mv('box/notes/private/old', 'box/notes/private/older', { login });
  expect(await access()).toEqual(before);
  const body = JSON.stringify({ names: [['notes/diary', 'notes/d']] });
  const checked = await send(swift, { method: 'POST', path: 'demo/box?move=check', body }, readers.eve);
  expect(JSON.parse(String(checked.body))).toEqual({ exposures: [null] });
});

it('a bucket at the limit of shared paths renames them in several steps, but gains none', async () => {
  const nested = Array.from({ length: 24 }, (_, number) => [`box/a/${number}`, 'read=third']);
  const layout = { files: ['box/a/9/x'], shares: { 'box/a': 'read=other', ...Object.fromEntries(nested) } };
  const { mv, shares, interrupt, access, share } = await startMovers(layout);
  const limit = vi.spyOn(SHARING_LIMITS, 'paths', 'get').mockReturnValue(25 as never);
  onTestFinished(() => limit.mockRestore());
  await expect(mv('box/a/9', 'box/a/new')).rejects.toThrow('limits');
  await interrupt('box/a', 'box/b', 1);
  await share('box/a/1', 'read=.none');
  while (await interrupt('box/a', 'box/b', 1)) expect((await access()).join()).not.toContain('bob');
  expect(Object.keys(await shares()).map((path) => path[4])).toEqual(Array(25).fill('b'));
  expect(await access()).toEqual(['eve box/a/9/x']);
});

it.each([
  ['other', {}],
  ['begin', { from: 'a' }],
  ['begin', { from: 'a\0', to: 'b' }],
  ['begin', { from: 'a', to: 'b'.repeat(5000) }],
  ['begin&format=json', { from: 'a', to: 'b' }],
  ['check', { names: Array(501).fill(['a', 'b']) }],
])('refuses a malformed ?move=%s (%#)', async (phase, fields) => {
  const { request } = await startMovers({ files: [], shares: {} });
  expect((await request('POST', `box?move=${phase}`, JSON.stringify(fields))).status).toBe(400);
});

it.each([true, false])(
  'sync leaves out a renamed hidden folder until it is confirmed (--delete: %s)',
  async (deletes) => {
    const { write, sync, paths, access } = await startMovers(NOTES);
    const before = await paths();
    write({
      'in/renamed': 'box/notes/plan',
      'in/journal': 'box/notes/diary',
      'in/2026/new': 'new',
      'in/2026/empty/': '',
    });
    write({ 'in/2026/pay': deletes ? 'box/notes/private/pay' : 'edited' });
    for (const isDryRun of [true, false])
      await expect(sync('in', 'object:/demo/box/notes', { deletes, isDryRun })).rejects.toThrow(
        'notes/private/pay -> object:/demo/box/notes/2026/pay',
      );
    const after = await paths();
    expect([without(after, before), without(before, after)]).toEqual([
      ['box/notes/renamed'],
      deletes ? ['box/notes/plan'] : [],
    ]);
    await sync('in', 'object:/demo/box/notes', { deletes, confirmExposure: async () => true });
    expect(await access()).toContain('bob box/notes/diary');
  },
);

it('a restricted key moves no share, and exposes nothing', async () => {
  const { mv, sync, write, access, users } = await startMovers(NOTES);
  const before = await access();
  const identify = users.authentication.identify.bind(users.authentication);
  const restricted = vi.spyOn(users.authentication, 'identify').mockImplementation(async (token) => ({
    ...(await identify(token))!,
    restriction: { isReadOnly: false, bucket: 'box', expiresAtMs: null },
  }));
  await expect(mv(...RENAME)).rejects.toThrow('2 hidden objects');
  await expect(mv('box/notes/diary', 'box/notes/d')).rejects.toThrow('hidden object');
  await mv('box/notes/private/old', 'box/notes/private/older');
  write({ 'in/d': 'box/notes/diary' });
  await expect(sync('in', 'object:/demo/box/notes')).rejects.toThrow('1 hidden object');
  restricted.mockRestore();
  expect(await access()).toEqual(before);
});

it('a move needs no quota, and locked versions stay hidden at the old name', async () => {
  const { mv, must, put, index, access, request } = await startMovers({ ...NOTES, files: ['box/notes/plan'] });
  const place = { account: 'demo', container: 'box' };
  await index.changeContainer({ ...place, headers: {}, mayCreate: false, isVersioning: true, lock: {} });
  await put('box/notes/private/pay');
  const held = await index.changeAttributes({ ...place, name: 'notes/private/pay', change: { hasLegalHold: true } });
  expect(held).not.toHaveProperty('refused');
  const before = await access();
  await must('POST', 'box', { 'x-container-meta-quota-bytes': '40' });
  await mv(...RENAME);
  const [marker] = JSON.parse(String((await request('GET', 'box?versions&format=json&prefix=notes/private')).body));
  await must('DELETE', `box/notes/private/pay?version-id=${marker.version_id}`);
  await must('HEAD', 'box/notes/private/pay');
  expect(await access()).toEqual(before);
});

it('the link of a moved large object reads no more segments than its writer may', async () => {
  const { mv, must, share, swift, readers, request } = await startMovers({
    files: ['box/parts/1'],
    shares: { 'box/a': 'write=other', 'box/parts': 'read=other' },
  });
  const headers = { 'x-object-manifest': 'box/parts/' };
  await send(swift, { method: 'PUT', path: 'demo/box/a/large', body: '', headers }, readers.bob);
  await must('POST', 'box/a/large?update', { 'x-object-public': 'true' });
  const { origin, pathname: url } = new URL(String((await request('HEAD', 'box/a/large')).headers['x-object-public']));
  const isServed = async () => (await swift.handle({ method: 'HEAD', url, origin, headers: {} })).status === 200;
  await mv('box/a', 'box/b');
  expect(await isServed()).toBe(true);
  await share('box/parts', '');
  expect(await isServed()).toBe(false);
});

it('concurrent moves of one folder expose nothing', async () => {
  const { mv, access } = await startMovers(NOTES);
  const before = await access();
  await Promise.allSettled(['a', 'b', 'a', 'c'].map((name) => mv('box/notes', `attic/open/${name}`)));
  expect(without(await access(), before)).toEqual([]);
});

it.each([{ shares: { 'box/pics': 'read=other' } }, { shares: {}, links: { 'box/pics/': 'L.folder' } }])(
  'a hidden file in the trash follows its folder, and not the folder that has taken its path (%#)',
  async ({ shares, ...links }) => {
    const { mv, must, request, access } = await startMovers({
      files: ['box/notes/private/pay', 'box/notes/private/kept', 'box/pics/a'],
      shares: { 'box/notes': 'read=other', 'box/notes/private': 'read=third', ...shares },
      ...links,
    });
    const restore = async () => JSON.parse(String((await request('POST', 'box?trash=restore')).body));
    await must('POST', 'box?trash=set&retention=3600');
    await must('DELETE', 'box/notes/private/pay');
    await mv(...RENAME);
    await mv('box/pics', 'box/notes/private');
    expect(await restore()).toMatchObject({ restored: 1 });
    await must('HEAD', 'box/notes/2026/pay');
    expect((await access()).filter((each) => each.endsWith('pay'))).toEqual(['eve box/notes/private/pay']);
  },
);

it.each([
  [true, {}],
  [false, {}],
  [false, { 'in/private/kept': 'box/notes/private/kept' }],
  [false, { 'in/open/kept': 'box/notes/private/kept' }],
])('sync leaves out an edited hidden file that moves into an existing folder (--delete: %s)', async (deletes, more) => {
  const { write, sync, paths } = await startMovers({
    files: ['box/notes/open/x', 'box/notes/private/pay', 'box/notes/private/kept'],
    shares: { 'box/notes': 'read=other', 'box/notes/private': 'read=.none' },
  });
  const before = await paths();
  write({ 'in/open/x': 'box/notes/open/x', 'in/open/pay': 'edited', ...more });
  await expect(sync('in', 'object:/demo/box/notes', { deletes })).rejects.toThrow('notes/open/pay');
  expect(await paths()).toEqual(before);
});

it('sync finds a hidden file among many namesakes, and one that replaces a shared file', async () => {
  const { write, sync, put } = await startMovers({
    files: [...Array.from({ length: 20 }, (_, each) => `box/notes/${each}/pay`), 'box/notes/private/pay'],
    shares: { 'box/notes': 'read=other', 'box/notes/private': 'read=.none' },
  });
  write({ 'in/pay': 'edited' });
  await expect(sync('in', 'object:/demo/box/notes')).rejects.toThrow('private/pay ->');
  await put('box/notes/pay');
  await expect(sync('in', 'object:/demo/box/notes', { deletes: true })).rejects.toThrow('private/pay ->');
});
