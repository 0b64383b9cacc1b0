/** The copies of hidden objects, and the shares that a deletion ends and a restore returns. */
import { describe, expect, it } from 'vitest';
import { parseLocation } from '../../src/object-client/location.ts';
import { copyObjects, removeObjects } from '../../src/object-client/objects/change.ts';
import { Trash } from '../../src/object-client/objects/trash.ts';
import type { Session } from '../../src/object-client/protocol.ts';
import { withSession } from '../../src/object-client/session.ts';
import { changeShare } from '../../src/object-client/shares.ts';
import { SHARING_LIMITS } from '../../src/objects/sharing/grants.ts';
import { send } from '../gateway/swift/client.ts';
import type { WorldParts } from '../gateway/swift/world.ts';
import { NOTES, startMovers } from './movers.ts';

const at = (path: string) => parseLocation(`object:/demo/${path}`);

async function start(parts: Partial<WorldParts> = {}) {
  const movers = await startMovers(NOTES, parts);
  await movers.must('POST', 'box?trash=set&retention=3600');
  const warnings: string[] = [];
  const common = { isRecursive: true, onWarning: (warning: string) => void warnings.push(warning) };
  const as = <Result>(work: (session: Session) => Promise<Result>, user?: string) =>
    withSession(movers.sessionOf(user), work);
  return {
    ...movers,
    warnings,
    as,
    before: await movers.access(),
    cp: (from: string, to: string, user?: string) =>
      as((session) => copyObjects(session, at(from), at(to), common), user),
    rm: (path: string) => as((session) => removeObjects(session, at(path), common)),
    restore: (path: string, keepsAccess = true) =>
      as((session) => new Trash(session, at(path)).restore({ isRecursive: true, keepsAccess })),
  };
}

describe('a copy', () => {
  it('stays hidden, with one share for a new folder, and hides nothing in an existing one', async () => {
    const { cp, access, shares, before, warnings } = await start();
    await cp('box/notes', 'attic/open/copy');
    await cp('box/notes/private', 'attic/open');
    expect(await access()).toEqual([...before, 'bob box/notes/plan'].sort());
    expect(Object.keys(await shares()).filter((path) => path.startsWith('attic/open/'))).toEqual(
      ['copy/diary', 'copy/private/', 'old/pay', 'pay'].map((name) => `attic/open/${name}`),
    );
    expect(warnings).toEqual([]);
  });

  it('is refused if it cannot stay hidden', async () => {
    const { cp, must, share, paths } = await start();
    await share('box/notes', 'write=other;read=third');
    const before = await paths();
    await share('box/notes/private/', 'read=other');
    await expect(cp('box/notes/private/pay', 'box/notes/', 'other:bob')).rejects.toThrow('more readers');
    await must('POST', 'attic', { 'x-container-read': '.r:*' });
    await expect(cp('box/notes/diary', 'attic/')).rejects.toThrow('more readers');
    expect(await paths()).toEqual(before);
  });
});

describe('a deletion', () => {
  it('ends the grants, and a restore returns them', async () => {
    const { rm, restore, access, before, swift, readers } = await start();
    await rm('box/notes');
    expect((await send(swift, { method: 'GET', path: 'demo' }, readers.eve)).status).toBe(403);
    await restore('box/notes');
    expect(await access()).toEqual(before);
  });

  it.each(['diary', 'private'])('leaves the hidden %s in the trash of a folder that has moved', async (name) => {
    const { rm, restore, access, as } = await start();
    await rm(`box/notes/${name}`);
    await as((session) => copyObjects(session, at('box/notes'), at('box/crew'), { isRecursive: true, isMove: true }));
    await expect(restore('box/crew')).rejects.toThrow('gain readers');
    expect((await access()).filter((each) => each.includes(`/${name}`))).toEqual([]);
  });

  it('returns no access on request', async () => {
    const { rm, restore, access } = await start();
    await rm('box/notes');
    await restore('box/notes', false);
    expect((await access()).filter((each) => each.includes('box/notes'))).toEqual([]);
  });
});

type Box = Awaited<ReturnType<typeof start>>;

const revokeEve = { read: ['third'], write: [], isPublic: false, revokes: true };

const REVOCATIONS: Record<string, [lost: RegExp, revoke: (box: Box) => Promise<unknown>]> = {
  'a plain request': [/^bob box/, ({ share }) => share('box/notes/', 'read=')],
  'a request for the link': [/^[NP]\./, ({ must }) => must('POST', 'box/notes?update', { 'x-object-public': 'false' })],
  '`share --revoke` above it': [/^eve/, ({ as }) => as((session) => changeShare(session, at('box/notes'), revokeEve))],
  'the removal of an account': [/^eve/, ({ index }) => index.revokeGrantee({ account: 'third', user: null })],
  'an account reset': [/^[NP]\./, ({ index }) => index.markAccessReset({ account: 'demo' })],
};

it.each(Object.entries(REVOCATIONS))('a restore does not return what %s has revoked', async (_, [lost, revoke]) => {
  const box = await start();
  await box.rm('box/notes');
  await revoke(box);
  await box.restore('box/notes');
  expect(await box.paths()).toHaveLength(NOTES.files.length);
  expect(await box.access()).toEqual(box.before.filter((each) => !lost.test(each)));
});

it('a restore gives a private file no reader without consent', async () => {
  const { rm, put, restore, share, paths } = await start();
  await put('box/later/secret');
  await rm('box/later/secret');
  await share('box/later/', 'read=other');
  await expect(restore('box/later')).rejects.toThrow('gain readers');
  expect(await paths()).not.toContain('box/later/secret');
  await expect(restore('box/later', false)).rejects.toThrow('gain readers');
});

it('ended access does not return to a new folder of the same name', async () => {
  const { rm, put, restore, access, paths } = await start();
  await rm('box/notes');
  await put('box/notes/new');
  await restore('box/notes');
  expect(await paths()).toContain('box/notes/plan');
  expect((await access()).filter((each) => each.endsWith('new'))).toEqual([]);
});

it('ended access yields its place to a new share, and ends with its bucket', async () => {
  const { rm, share, index, must, restore, access } = await start();
  await rm('box/notes');
  const limits = SHARING_LIMITS as { paths: number };
  const { paths } = limits;
  limits.paths = 4;
  await share('box/new', 'read=other').finally(() => Object.assign(limits, { paths }));
  await restore('box/notes');
  expect((await access()).filter((each) => each.includes('plan'))).toEqual([]);
  await rm('box');
  await must('POST', 'box?trash=empty&prefix=&all-versions=true');
  await must('DELETE', 'box');
  expect(await index.revokeGrantee({ account: 'third', user: null })).toEqual({ isDone: true });
});

it('the check shows a recipient no path or entry, and refuses malformed requests', async () => {
  const { swift, readers, share, request } = await start();
  await share('box/notes', 'write=other');
  await share('box/notes/more/', 'write=other;read=third');
  const names = ['notes/more/x', 'notes/private/x', 'notes/x'].map((name) => [null, name]);
  const post = (operation: string, body: object) =>
    send(swift, { method: 'POST', path: `demo/box?shares=${operation}`, body: JSON.stringify(body) }, readers.bob);
  expect(JSON.parse(String((await post('check', { action: 'upload', folder: 'notes/', names })).body))).toEqual({
    gains: [{ hasNewReaders: true, isHidden: false, canHide: false }, null, null],
  });
  for (const operation of ['end', 'revoke-ended']) expect((await post(operation, { path: 'notes/' })).status).toBe(403);
  const malformed = [
    ['check', { action: 'upload', folder: 'other/', names }],
    ['check', { action: 'upload', folder: 'notes', names }],
    ['check', { names }],
    ['end', {}],
    ['revoke-ended', { path: 'a', read: 'bob' }],
    ['all', { path: 'a' }],
  ] as const;
  for (const [operation, body] of malformed)
    expect((await request('POST', `box?shares=${operation}`, JSON.stringify(body))).status).toBe(400);
});
