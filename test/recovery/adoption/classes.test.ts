/** The storage classes of a simulated node that has lost its latest history. */
import { expect, it } from 'vitest';
import { wait } from '../../../chaos/sim/model/operations/maintenance.ts';
import { classOf, isMoveSnapshot } from '../../../src/registry/index.ts';
import { DATA, GEOMETRY, setUp } from '../lost-node.ts';

async function withClasses(...names: string[]) {
  const node = await setUp({ hasClasses: true });
  const { run, api, write } = node;
  const addClass = (name: string) => api('createClass', { body: { name, pool: name } });
  for (const name of names) await addClass(name);
  return {
    ...node,
    addClass,
    async create(name: string, className: string) {
      await api('createVolume', { body: { name, size: GEOMETRY.sizeBytes, class: className } });
      await write(name);
    },
    async move(name: string, className: string) {
      await api('moveVolume', { name, body: { class: className } });
      expect(await api('moveStatus', { name, query: { waitMs: 60_000 } })).toMatchObject({ state: 'done' });
    },
    classes: () => Object.fromEntries(Array.from(run.registry.volumes(), (each) => [each.name, classOf(each)])),
    classNames: () => [...run.registry.classes.keys()].sort(),
  };
}

it('takes the classes of the store, and for each volume that of its newest record', async () => {
  const { api, addClass, create, move, lose, adopt, classes, classNames } = await withClasses('fast', 'unused');
  for (const name of ['disk', 'moved-since']) await create(name, 'fast');
  await api('snapshotVolume', { name: 'disk', body: { name: 'disk@1' } });
  await lose(async () => {
    await addClass('cold');
    await api('removeClass', { name: 'unused' });
    for (const name of ['disk', 'moved-since']) await move(name, 'cold');
    await api('snapshotVolume', { name: 'moved-since', body: { name: 'moved-since@1' } });
    await create('new', 'cold');
  }, 'late');
  await api('moveVolume', { name: 'moved-since', body: { class: 'default' } });
  await adopt();
  expect(classNames()).toEqual(['cold', 'fast']);
  expect(classes()).toEqual({
    ...{ disk: 'cold', 'disk@1': 'cold', new: 'cold' },
    ...{ 'moved-since': 'default', 'moved-since@1': 'default' },
  });
});

it('takes the class of the newest object if there is no record, or its class is gone', async () => {
  const { api, addClass, create, move, write, read, lose, adopt, classes, classNames } = await withClasses('fast');
  await create('disk', 'fast');
  await lose(async () => {
    await addClass('cold');
    await move('disk', 'cold');
    await create('unseen', 'cold');
    await api('removeClass', { name: 'fast' });
  });
  const { adopted, warnings } = await adopt();
  expect(classNames()).toEqual(['cold']);
  expect(classes()).toEqual({ disk: 'cold', [adopted[0]!.name]: 'cold' });
  expect(warnings).toContainEqual(expect.objectContaining({ reason: expect.stringContaining("'fast' was removed") }));
  expect(await read('disk')).toEqual(DATA);
  await write('disk');
});

it('does not continue a move that the lost history has reversed', async () => {
  const { run, api, create, move, record, read, lose, adopt } = await withClasses('fast', 'cold');
  const { store } = run.cluster.faults;
  const beginMove = store.classes!.beginMove;
  await create('disk', 'fast');
  store.classes!.beginMove = () => Promise.reject(new Error('the pool is down'));
  await api('moveVolume', { name: 'disk', body: { class: 'cold' } });
  await wait(run, 2);
  const moveSnapshots = () => run.registry.sortedRecords().filter(({ name }) => isMoveSnapshot(name));
  expect(moveSnapshots()).toHaveLength(1);
  await lose(async () => {
    store.classes!.beginMove = beginMove;
    await move('disk', 'fast');
  });
  expect((await adopt()).warnings).toMatchObject([{ name: 'disk', reason: expect.stringContaining('its move') }]);
  expect([record('disk').move, moveSnapshots()]).toEqual([undefined, []]);
  expect(await store.classes!.countObjects('cold', 1)).toBe(0);
  expect(await read('disk')).toEqual(DATA);
});
