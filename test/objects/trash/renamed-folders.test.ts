/** Deleted files and earlier times follow a renamed folder. */
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { Authentication } from '../../../src/objects/auth/authentication.ts';
import { longOnly } from '../../support/long-only.ts';
import { newTrash } from './fixture.ts';

async function start() {
  const trash = await newTrash();
  const { owner, move } = trash;
  const names = async (prefix = '') =>
    String((await owner('GET', `/box?prefix=${prefix}`)).body)
      .split('\n')
      .filter(Boolean);
  const moveTrash = (from: string, to: string, client = owner) =>
    client('POST', '/box?move=trash', {}, JSON.stringify({ from, to }));
  return {
    ...trash,
    moveTrash,
    /** Returns the current objects as `NAME:CONTENT`. */
    files: async () =>
      (await Promise.all((await names()).map(async (name) => `${name}:${await trash.read(name)}`))).join(' '),
    async rename(from: string, to: string) {
      expect((await moveTrash(from, to)).status).toBe(200);
      for (const name of await names(`${from}/`)) await move(name, to + name.slice(from.length));
    },
  };
}

describe('the trash of a renamed folder', () => {
  it('is at the new name with its times, ids and history, at a full quota, and is restored there', async () => {
    const { put, owner, remove, moment, rename, all, usage, limit, restore, files, contents } = await start();
    for (const content of ['old', 'first']) await put('P/x', content);
    await remove('P/x');
    await put('P/x', 'second');
    await put('P/sub/y', 'y');
    await owner('DELETE', '/box/P/sub/y', { 'x-deletion-id': 'd1', 'x-deletion-folder': 'P/sub' });
    await owner('DELETE', '/box/P/x', { 'x-deletion-id': 'd2' });
    await put('P/x', 'live');
    moment();
    const [before, used] = [(await all('GET', '=list')).objects, await usage()];
    await limit(used[0]!, used[1]!);
    await rename('P', 'Long');
    const { objects } = await all('GET', '=list');
    expect(objects).toMatchObject([
      { name: 'Long/sub/y', deletionId: 'd1', deletedFolder: 'Long/sub/', deletedAt: before[0].deletedAt },
      { name: 'Long/x', bytes: 6, deletionId: 'd2', expiresAt: before[1].expiresAt },
      { name: 'Long/x', bytes: 5 },
    ]);
    expect(await usage()).toEqual(used);
    await restore('&prefix=Long/');
    expect(await files()).toBe('Long/sub/y:y Long/x:live');
    await all('POST', '=empty&prefix=Long/');
    expect(await contents()).not.toMatch(/old|first|second/);
  });

  it('follows a rename back, expires on time, and leaves nothing', async () => {
    const { put, remove, rename, deleted, walkAfter, usage, versions } = await start();
    await put('P/x', 'text');
    await remove('P/x');
    await walkAfter(9);
    await rename('P', 'Q');
    await rename('Q', 'P');
    await rename('P', 'P/sub');
    await rename('P', 'P/sub');
    expect([await deleted(), await usage()]).toEqual([['P/sub/x'], [4, 2]]);
    await walkAfter(1);
    await walkAfter(1);
    expect([await versions(), await usage()]).toEqual([[], [0, 0]]);
  });

  it('leaves a file whose new name is taken, and an earlier folder of the name', async () => {
    const { put, remove, owner, rename, deleted, read } = await start();
    for (const name of ['P/earlier', 'P/taken', 'Q/taken']) await put(name, name);
    await owner('DELETE', '/box/P/earlier', { 'x-deletion-id': 'd1', 'x-deletion-folder': 'P' });
    await remove('P/taken');
    await rename('P', 'Q');
    expect([await deleted(), await read('Q/taken')]).toEqual([['P/earlier', 'P/taken'], 'Q/taken']);
  });

  it('stays below feature level 8, whose index calls version 0.7.0 lacks', async () => {
    const { put, remove, owner, rename, deleted } = await start();
    const version = await put('P/x', 'text');
    await remove('P/x');
    const supports = vi.spyOn(Authentication.prototype, 'supports').mockResolvedValue(false);
    onTestFinished(() => supports.mockRestore());
    await rename('P', 'Q');
    const { status } = await owner('POST', `/box?trash=revert&name=P/x&version=${version}`);
    expect([await deleted(), status]).toEqual([['P/x'], 400]);
  });

  it('moves for an editor only within its share, and gives no file a reader', async () => {
    const { put, remove, owner, other, moveTrash, deleted, restore } = await start();
    for (const name of ['team/keep', 'team/P/x', 'private/y']) await put(name, name);
    await owner('POST', '/box/team?update', { 'x-object-sharing': 'write=other' });
    await remove('team/P/x', 'private/y');
    await moveTrash('private', 'team/stolen', other);
    await moveTrash('team/P', 'private', other);
    await moveTrash('team/P', 'team/Q', other);
    expect(await deleted()).toEqual(['private/y', 'team/Q/x']);
    await moveTrash('private', 'team/R');
    expect(await restore()).toMatchObject({ restored: 1, skipped: [{ name: 'team/R/y', reason: 'would-expose' }] });
  });
});

describe('a restore of an earlier time', () => {
  it.each(['&prefix=R/', ''])('returns each file of a renamed folder once, with the selection "%s"', async (scope) => {
    const { put, remove, moment, rename, restore, files } = await start();
    const names = ['before', 'after', 'same', 'deleted-before', 'deleted-after', 'ruined-and-deleted', 'gone'];
    for (const name of names) await put(`P/${name}`, 'good');
    await remove('P/gone');
    const at = moment();
    for (const name of ['before', 'ruined-and-deleted']) await put(`P/${name}`, 'ruined');
    await remove('P/deleted-before', 'P/ruined-and-deleted');
    await put('P/new', 'new');
    await rename('P', 'Q');
    await put('Q/after', 'ruined');
    await remove('Q/deleted-after');
    await rename('Q', 'R');
    expect(await restore(`${scope}&at=${at}`)).toMatchObject({ restored: 5, skipped: [] });
    expect(await files()).toBe(
      'R/after:good R/before:good R/deleted-after:good R/deleted-before:good ' +
        'R/new:new R/ruined-and-deleted:good R/same:good',
    );
    expect((await restore(`${scope}&at=${at}`)).restored).toBe(0);
  });

  it('returns the former name of a renamed file, and of one that has left the selection', async () => {
    const { put, move, moment, restore, files } = await start();
    for (const name of ['P/a', 'P/b']) await put(name, 'good');
    const at = moment();
    await move('P/a', 'P/a.locked');
    await put('P/a.locked', 'ruined');
    await move('P/b', 'Q/b');
    await restore(`&prefix=P/&at=${at}`);
    expect(await files()).toBe('P/a:good P/a.locked:ruined P/b:good Q/b:good');
  });

  it('returns both files if one has replaced the other', async () => {
    const { put, rename, moment, restore, files } = await start();
    for (const name of ['P/x', 'Q/x']) await put(name, name);
    const at = moment();
    await rename('P', 'Q');
    await restore(`&at=${at}`);
    expect(await files()).toBe('P/x:P/x Q/x:Q/x');
  });

  it('finds a file that the trash of another folder has covered', async () => {
    const { put, remove, rename, moment, restore, files } = await start();
    for (const name of ['P/x', 'Q/x']) await put(name, name);
    await remove('P/x');
    const at = moment();
    await remove('Q/x');
    await rename('P', 'Q');
    await restore(`&at=${at}`);
    expect(await files()).toBe('Q/x:Q/x');
  });

  it('returns a file whose name was used again before the rename', async () => {
    const { put, remove, rename, moment, restore, files } = await start();
    await put('P/x', 'good');
    const at = moment();
    for (const content of ['ruined', 'another file']) {
      await put('P/x', content);
      await remove('P/x');
    }
    await rename('P', 'Q');
    await restore(`&prefix=Q/&at=${at}`);
    expect(await files()).toBe('Q/x:good');
  });

  it('gives earlier content no reader whom only the move has admitted', async () => {
    const { put, owner, rename, moment, restore, read } = await start();
    await put('team/keep', '');
    await owner('POST', '/box/team?update', { 'x-object-sharing': 'read=other' });
    await put('P/x', 'secret');
    const at = moment();
    await put('P/x', 'redacted');
    await rename('P', 'team/P');
    expect((await restore(`&at=${at}`)).skipped).toMatchObject([{ name: 'team/P/x', reason: 'would-expose' }]);
    expect([await read('team/P/x'), await read('P/x')]).toEqual(['redacted', 404]);
  });

  longOnly(it)('pages through a large folder', async () => {
    const { put, rename, moment, restore } = await start();
    const names = Array.from({ length: 140 }, (_, index) => `P/${index}`);
    await Promise.all(names.map((name) => put(name, 'good')));
    const at = moment();
    await Promise.all(names.map((name) => put(name, 'ruined')));
    await rename('P', 'Q');
    expect(await restore(`&prefix=Q/&at=${at}`)).toMatchObject({ restored: 140, skipped: [] });
  });
});

describe('the quota', () => {
  it('of a file that has moved to another bucket is in the trash of its old one', async () => {
    const { put, owner, deleted, empty, usage } = await start();
    await owner('PUT', '/other');
    await put('a', 'text');
    await owner('MOVE', '/box/a', { destination: 'other/a' });
    await owner('DELETE', '/other/a');
    expect(await deleted()).toEqual(['a']);
    await empty();
    expect(await usage()).toEqual([0, 0]);
  });

  it('of a renamed file is in the trash after its last version was deleted by its id', async () => {
    const { put, move, owner, versions, deleted, empty, usage } = await start();
    await put('a', 'text');
    await move('a', 'b');
    await owner('DELETE', `/box/b?version-id=${(await versions()).at(-1)!.version_id}`);
    expect(await deleted()).toEqual(['a']);
    await empty();
    expect(await usage()).toEqual([0, 0]);
  });

  it('allows a revert, also of a version from before a rename, but not to another file', async () => {
    const { put, move, owner, versions, usage, limit, read } = await start();
    const foreign = await put('secret', 'secret');
    await put('secret', '');
    const first = await put('a', 'first');
    await put('a', 'second');
    await move('a', 'b');
    const second = (await versions('&prefix=b'))[0]!.version_id;
    await put('b', 'third');
    const used = await usage();
    await limit(used[0]!, used[1]!);
    const revert = async (from: string, version: string) => [
      (await owner('POST', `/box?trash=revert&name=b&from=${from}&version=${version}`)).status,
      await read('b'),
      await usage(),
    ];
    expect(await revert('secret', foreign)).toEqual([412, 'third', used]);
    expect(await revert('b', second)).toEqual([200, 'second', used]);
    expect(await revert('a', first)).toEqual([200, 'first', used]);
  });
});
