/** The logic of the trash page and the versions dialog, against the real gateway. */
import { expect, it } from 'vitest';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { silentLog } from '../../../src/base/index.ts';
import { listTrash, nameOf, trashOf } from '../../../src/gateway/files/web/trash/contents.ts';
import { copyObjects, removeObjects } from '../../../src/object-client/objects/change.ts';
import { selectionOf } from '../../../src/object-client/objects/deletions.ts';
import { deleteVersion, listHistory } from '../../../src/object-client/objects/history.ts';
import { withSession } from '../../../src/object-client/session.ts';
import { LifecycleWalk } from '../../../src/objects/index/lifecycle/walk.ts';
import { ObjectService } from '../../../src/objects/index.ts';
import { startGateway } from '../../object-client/support.ts';

async function startTrash() {
  const gateway = await startGateway();
  await gateway.store({});
  await gateway.request('POST', 'box?trash=set&retention=3600');
  const discard = async (...names: string[]) => {
    await gateway.store(Object.fromEntries(names.map((name) => [name, 'x'])));
    for (const name of names) await gateway.request('DELETE', `box/${encodeURIComponent(name)}`);
  };
  return { ...gateway, discard };
}

const ALL = { bucket: '', folder: '', deletionId: undefined };
const at = (name: string, isFolder = false) => ({ account: 'demo', container: 'box', name, isFolder });
/** Times have milliseconds. */
const tick = () => new Promise((resolve) => setTimeout(resolve, 2));

it('lists the deletions of all buckets newest first, and restores only what one has removed', async () => {
  const { discard, store, request, sessionOf, names, write, sync } = await startTrash();
  await request('PUT', 'more', undefined, { 'x-versions-enabled': 'true' });
  await discard('team/private');
  const files = Array.from({ length: 20 }, (_, index) => `team/deep/${10 + index}`);
  await store(Object.fromEntries([...files, 'team/a', 'team2'].map((name) => [name, 'xx'])));
  await request('PUT', 'box/team', '', { 'content-type': 'application/directory' });
  for (const name of ['sub/x', 'sub/y/z']) await request('PUT', `more/${name}`, name);
  write({ 'local/kept': 'kept' });
  await sync('local', 'object:/demo/more', { deletes: true });
  await tick();
  await withSession(sessionOf(), async (session) => {
    await removeObjects(session, at('team', true), { isRecursive: true });
    const { rows } = await listTrash(session, ALL);
    expect(rows).toMatchObject([
      { bucket: 'box', kind: 'folder', path: 'team/', files: 21, bytes: 42 },
      { bucket: 'more', kind: 'files', path: 'sub/', files: 2 },
      { bucket: 'box', kind: 'file', path: 'team/private', bytes: 1 },
    ]);
    const inner = await listTrash(session, { ...ALL, bucket: 'box', folder: 'team/deep/' });
    expect(inner.rows.map(nameOf)).toEqual(['Files of deep']);
    const opened = await listTrash(session, { bucket: 'box', folder: 'team/', deletionId: rows[0]!.id! });
    expect(opened.rows).toHaveLength(21);
    await trashOf(session, 'box').restoreSelected([selectionOf(rows[0]!)], {});
  });
  expect(await names()).toEqual(['team', 'team/a', ...files, 'team2']);
});

it('deletes only the chosen rows, and nothing that entered the trash after the listing', async () => {
  const { discard, sessionOf, names } = await startTrash();
  await discard('a', 'a/x', '/x', 'b/x', 'c');
  await withSession(sessionOf(), async (session) => {
    const trash = trashOf(session, 'box');
    const { rows, horizons } = await listTrash(session, ALL);
    await discard('b/late');
    const chosen = rows.filter(({ path }) => ['/x', 'a'].includes(path)).map(selectionOf);
    await trash.emptySelected([...chosen, { prefix: 'b/' }], horizons.get('box')!, false);
    await trash.restoreSelected([{ prefix: '' }], {});
  });
  expect(await names()).toEqual(['a/x', 'b/late', 'c']);
});

it('lists the versions of a file from all its names, each content once and with its own time', async () => {
  const { store, discard, sessionOf } = await startTrash();
  await discard('a');
  for (const content of ['22', '333']) await store({ a: content, 'a.x': '' }).then(tick);
  await withSession(sessionOf(), async (session) => {
    const { container } = trashOf(session, 'box');
    const [before] = await listHistory(container, 'a');
    await copyObjects(session, at('a'), at('b'), { isMove: true });
    await store({ a: 'another file', b: '4444' });
    await copyObjects(session, at('b'), at('c'), { isMove: true });
    expect(await listHistory(container, 'c')).toMatchObject([
      { name: 'c', bytes: 4, latest: true },
      { name: 'b', bytes: 3, latest: false, modifiedAt: before!.modifiedAt },
      { name: 'a', bytes: 2, latest: false },
    ]);
    const trashBytes = async () => (await trashOf(session, 'box').status()).trashBytes;
    const used = await trashBytes();
    await deleteVersion(container, (await listHistory(container, 'c'))[1]!);
    expect(await trashBytes()).toBe(used - 3);
  });
});

it('keeps a row until the time that it shows, and then frees its quota', async () => {
  const { discard, sessionOf, index } = await startTrash();
  await discard('a');
  await withSession(sessionOf(), async (session) => {
    const [row] = (await listTrash(session, ALL)).rows;
    expect(Date.parse(row!.expiresAt!) - Date.parse(row!.deletedAt)).toBe(3_600_000);
    const clock = new ManualClock();
    const walk = new LifecycleWalk(new ObjectService({ ...index.options, clock }), silentLog);
    const stateAt = async (wallMs: number) => {
      clock.advance(wallMs - clock.wallMs());
      await walk.run(() => false);
      const { rows, buckets } = await listTrash(session, ALL);
      return [rows.length, buckets[0]!.usedBytes];
    };
    expect(await stateAt(Date.parse(row!.expiresAt!) - 1)).toEqual([1, 1]);
    expect(await stateAt(Date.parse(row!.expiresAt!) + 60_000)).toEqual([0, 0]);
  });
});
