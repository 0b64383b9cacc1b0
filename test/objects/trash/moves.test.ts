/** What moves within a bucket cost, and what the trash keeps and purges of moved and deleted files. */
import { describe, expect, it } from 'vitest';
import { MAX_FREE_MOVES } from '../../../src/objects/index/move-links.ts';
import { longOnly } from '../../support/long-only.ts';
import { BOX, HOUR_MS, newTrash } from './fixture.ts';

describe('a move', () => {
  it('needs neither bytes nor objects of any quota, and keeps the old id, the lock and the point in time', async () => {
    const { put, move, usage, limit, owner, read, objects, moment, restore } = await newTrash();
    await objects.changeContainer({ ...BOX, headers: {}, mayCreate: false, lock: {} });
    const ids = [await put('a', 'old'), await put('a', 'newer')];
    await objects.changeAttributes({ ...BOX, name: 'a', change: { hasLegalHold: true } });
    const at = moment();
    await limit(8, 2);
    await owner('POST', '/box', { 'x-container-meta-quota-bytes': '8', 'x-container-meta-quota-count': '2' });
    for (const [from, to] of ['ab', 'bc', 'cb']) await move(from!, to!);
    expect(await usage()).toEqual([8, 2]);
    expect(await Promise.all(ids.map((id) => read(`a?version-id=${id}`)))).toEqual(['old', 'newer']);
    expect((await owner('DELETE', `/box/a?version-id=${ids[1]}`)).status).not.toBe(204);
    // The file at its old name would be a second one.
    expect(await restore(`&at=${at}`)).toMatchObject({ skipped: [{ name: 'a', reason: 'over-quota' }] });
    await limit(13, 3);
    await owner('POST', '/box', { 'x-container-meta-quota-bytes': '', 'x-container-meta-quota-count': '' });
    expect([(await restore(`&at=${at}`)).restored, await read('a'), await usage()]).toEqual([1, 'newer', [13, 3]]);
  });

  it('is charged for a copy, and for another bucket', async () => {
    const { put, move, owner, usage } = await newTrash();
    await owner('PUT', '/other');
    await put('a', 'text');
    await move('a', 'b');
    await owner('COPY', '/box/b', { destination: 'box/copy' });
    await owner('MOVE', '/box/b', { destination: 'other/b' });
    expect(await usage()).toEqual([12, 4]);
  });

  it('passes its charge back when the later versions are deleted', async () => {
    const { put, move, owner, usage, versions } = await newTrash();
    await put('a', 'text');
    await move('a', 'b');
    await move('b', 'c');
    const usages: number[][] = [];
    for (const name of ['b', 'c']) {
      const { version_id } = (await versions()).find((row) => row.name === name && row.bytes > 0)!;
      await owner('DELETE', `/box/${name}?version-id=${version_id}`);
      usages.push(await usage());
    }
    expect(usages).toEqual([
      [4, 2],
      [4, 3],
    ]);
  });

  it('is free only so often in a row, and not for a file that its marker has returned above the quota', async () => {
    const { put, move, owner, usage, limit, versions } = await newTrash();
    const tryMove = async (from: string) => (await owner('MOVE', `/box/${from}`, { destination: 'box/x' })).status;
    await put('0', 'text');
    await limit(4, 1);
    for (let count = 0; count < MAX_FREE_MOVES; count++) await move(String(count), String(count + 1));
    expect(await tryMove(String(MAX_FREE_MOVES))).toBe(413);
    expect((await owner('DELETE', `/box/0?version-id=${(await versions())[0]!.version_id}`)).status).toBe(204);
    expect([await usage(), await tryMove('0')]).toEqual([[8, 2], 413]);
  });

  it('leaves nothing behind after the retention', async () => {
    const { put, move, walkAfter, usage, versions, read } = await newTrash();
    for (const content of ['old', 'text']) await put('a', content);
    await move('a', 'b');
    await walkAfter(9.75);
    expect(await usage()).toEqual([7, 2]);
    await walkAfter(0.25);
    expect([await usage(), (await versions()).length, await read('b')]).toEqual([[4, 1], 1, 'text']);
  });
});

describe('a deleted file', () => {
  it('stays for its retention when its name is used again, and returns under another name without quota', async () => {
    const { put, remove, move, call, restore, read, limit, usage, walkAfter, deleted } = await newTrash();
    await put('a', 'first');
    await remove('a');
    await put('a', 'moved');
    await move('a', 'b');
    await put('a', 'later');
    await walkAfter(9.75);
    const [{ deletionId, expiresAt }] = (await call('GET', '=list')).objects;
    expect(Date.parse(expiresAt)).toBe(Date.UTC(2026, 0, 1) + 10 * HOUR_MS);
    await limit(15, 4);
    expect(await restore()).toMatchObject({ restored: 0, skipped: [] });
    for (const to of ['', '&to=b'])
      expect((await restore(`&name=a&deletion=${deletionId}${to}`)).skipped).toEqual([{ name: 'a', reason: 'taken' }]);
    expect(await restore(`&name=a&deletion=${deletionId}&to=c`)).toMatchObject({ restored: 1 });
    expect(await Promise.all(['a', 'b', 'c'].map(read))).toEqual(['later', 'moved', 'first']);
    expect([await deleted(), await usage()]).toEqual([[], [15, 3]]);
  });

  it('is not restored over an upload that follows the scan, nor under a name that would expose it', async () => {
    const { put, owner, restore, read, afterScan } = await newTrash();
    await put('team/a', 'secret', { 'x-object-sharing': 'read=.none' });
    await put('team/plan', 'keeps the share');
    await owner('POST', '/box/team?update', { 'x-object-sharing': 'read=other' });
    await owner('DELETE', '/box/team/a', { 'x-deletion-id': 'one' });
    expect(await restore('&name=team/a&deletion=one&to=team/b')).toMatchObject({ restored: 0 });
    await put('team/a', 'other');
    await owner('DELETE', '/box/team/a');
    afterScan('restorableVersions', () => put('team/a', 'racing'));
    expect(await restore('&deletion=one&expose=true')).toMatchObject({ restored: 0 });
    expect([await read('team/a'), await read('team/b')]).toEqual(['racing', 404]);
  });

  longOnly(it)('is listed once for each deletion of its name, on any number of pages', async () => {
    const { put, remove, deleted, empty, keyLetters, table } = await newTrash();
    for (let count = 0; count < 210; count++) await put('a', '').then(() => remove('a'));
    expect(await deleted()).toHaveLength(210);
    table.sliceEntries = 7;
    expect(await empty()).toMatchObject({ deleted: 210 });
    expect(keyLetters()).not.toContain('v');
  });

  it('is purged with its former names, but not if it is restored meanwhile', async () => {
    const { put, remove, move, empty, restore, afterScan, contents, usage, keyLetters } = await newTrash();
    for (const content of ['old', 'new']) await put('a', content);
    await move('a', 'b');
    await remove('b');
    afterScan('purgeableVersions', () => restore());
    expect([(await empty()).deleted, await contents()]).toEqual([0, 'a:new a:old b:new']);
    await remove('b');
    expect([(await empty('&name=b')).freedBytes, await usage()]).toEqual([6, [0, 0]]);
    expect(keyLetters()).not.toContain('v');
  });

  describe('that is the twin of a moved one', () => {
    /** `a` has moved to `b`, and has then returned to a moment before that. */
    async function withTwins() {
      const trash = await newTrash();
      for (const content of ['old', 'new']) await trash.put('a', content);
      const at = trash.moment();
      await trash.move('a', 'b');
      const revive = async () => expect((await trash.restore(`&at=${at}`)).restored).toBe(1);
      await revive();
      return { ...trash, revive };
    }

    it.each([1, 100])('leaves the history of the other, with %i entries in a scan', async (sliceEntries) => {
      const { put, remove, empty, revive, contents, usage, deleted, table, keyLetters } = await withTwins();
      table.sliceEntries = sliceEntries;
      await remove('a');
      expect(await empty()).toMatchObject({ deleted: 1, freedBytes: 3 });
      await revive();
      await put('a', 'edited');
      await remove('a');
      expect(await empty()).toMatchObject({ deleted: 2, freedBytes: 9 });
      expect([await contents(), await usage(), await deleted()]).toEqual(['a:new a:old b:new', [6, 2], []]);
      await remove('b');
      await empty();
      expect(keyLetters()).not.toContain('v');
    });

    it('leaves that history after a move of its own', async () => {
      const { move, remove, empty, contents } = await withTwins();
      await move('a', 'c');
      await remove('c');
      await empty();
      expect(await contents()).toBe('a:new a:old b:new');
    });

    it.each([
      [['b'], ['a']],
      [['a', 'b'], []],
    ])('takes the history along once both are deleted: %j, then %j', async (...rounds) => {
      const { remove, empty, contents, usage } = await withTwins();
      await remove(...rounds[0]);
      await empty();
      expect(await contents()).toBe(rounds[1].length > 0 ? 'a:new a:old' : '');
      await remove(...rounds[1]);
      await empty();
      expect(await usage()).toEqual([0, 0]);
    });
  });

  it('keeps its marker while a lock protects a version, which would otherwise join the next file', async () => {
    const { put, remove, empty, objects, deleted, contents } = await newTrash();
    await objects.changeContainer({ ...BOX, headers: {}, mayCreate: false, lock: {} });
    await put('a', 'held');
    await objects.changeAttributes({ ...BOX, name: 'a', change: { hasLegalHold: true } });
    await put('a', 'gone');
    await remove('a');
    await put('a', 'live');
    await empty();
    expect([await deleted(), await contents()]).toEqual([['a'], 'a:live a:held']);
  });

  it('reports a purged large object, whose segments stay', async () => {
    const { put, remove, empty, read } = await newTrash();
    await put('part', 'text');
    await put('large?multipart-manifest=put', JSON.stringify([{ path: 'box/part' }]));
    await remove('large');
    expect([(await empty()).largeObjects, await read('part')]).toEqual([1, 'text']);
  });
});
