/** The logic of the trash page and the versions dialog, against the real gateway. */
import { expect, it } from 'vitest';
import { listDeleted, selectionsOf, trashOf } from '../../../src/gateway/files/web/trash/contents.ts';
import { listVersions } from '../../../src/object-client/objects/list.ts';
import { withSession } from '../../../src/object-client/session.ts';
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

it('deletes only the chosen rows, and nothing that entered the trash after the listing', async () => {
  const { discard, sessionOf, names } = await startTrash();
  await discard('a', 'a/x', '/x', 'b/x', 'c');
  await withSession(sessionOf(), async (session) => {
    const trash = trashOf(session, 'box');
    const { items, horizon } = await listDeleted(trash, '', '');
    expect(items.map(({ name }) => name)).toEqual(['/', 'a/', 'b/', 'a', 'c']);
    await discard('b/late');
    await trash.emptySelected(
      selectionsOf(items.filter(({ name }) => ['/', 'a', 'b/'].includes(name))),
      horizon,
      false,
    );
    await trash.restoreSelected([{ prefix: '' }], {});
  });
  expect(await names()).toEqual(['a/x', 'b/late', 'c']);
});

it('pages through the versions of exactly one name', async () => {
  const { store, sessionOf } = await startTrash();
  for (const content of ['1', '22', '333', '4444']) await store({ a: content, 'a/x': '' });
  await withSession(sessionOf(), async (session) => {
    const { container } = trashOf(session, 'box');
    const first = await listVersions(container, 'a', 2);
    expect(first.versions).toMatchObject([
      { bytes: 4, latest: true },
      { bytes: 3, latest: false },
    ]);
    expect(await listVersions(container, 'a', 2, first.next!)).toMatchObject({
      versions: [{ bytes: 2 }, { bytes: 1 }],
      next: null,
    });
  });
});
