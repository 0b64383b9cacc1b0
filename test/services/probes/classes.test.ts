/** The probes of storage classes, on a memory store. */
import { expect, it } from 'vitest';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { nextTurn } from '../../../src/base/index.ts';
import { MemoryContent, openMemoryStore } from '../../../src/blocker/memory.ts';
import { ClassRecordWatch } from '../../../src/services/probes/class-records.ts';
import { ClassWatch } from '../../../src/services/probes/classes.ts';

it('finds a stalled class and a lost one, and neither affects the others', async () => {
  const content = new MemoryContent();
  const store = openMemoryStore({ hasClasses: true, content });
  for (const name of ['stalled', 'lost']) await store.classes!.add({ name, pool: name });
  content.pool('lost').isLost = true;
  const stall = Promise.withResolvers<void>();
  const checkAccess = store.classes!.checkAccess.bind(store.classes);
  store.classes!.checkAccess = (name) => (name === 'stalled' ? stall.promise : checkAccess(name));
  const watch = new ClassWatch(store, new ManualClock());
  const faultsAfter = async (samples: number) => {
    for (let count = 1; count < samples; count++) {
      watch.sample();
      await nextTurn();
    }
    return watch.sample()?.faults.map(({ name, state }) => `${name} ${state}`);
  };
  expect(await faultsAfter(4)).toEqual(['lost failing']);
  expect(await faultsAfter(4)).toEqual(['lost failing', 'stalled unresponsive']);
  stall.resolve();
  expect(await faultsAfter(2)).toEqual(['lost failing']);
  expect((await watch.status()).classes?.map(({ name }) => name)).toEqual(['default', 'lost', 'stalled']);
});

it('reports a difference between the registry and the store only if it lasts', () => {
  const watch = new ClassRecordWatch();
  const records = new Map(['fine', 'unlisted', 'closed'].map((name) => [name, { pool: name }]));
  const listed = ['fine', 'closed', 'unrecorded'].map((name) => ({ name, isClosed: name === 'closed' }));
  for (let count = 0; count < 15; count++) {
    expect(watch.faults).toEqual([]);
    watch.sample(records, { listed, faults: [] });
  }
  const faults = watch.faults.map(({ name, state }) => `${name} ${state}`);
  expect(faults).toEqual(['unlisted failing', 'closed unfinished', 'unrecorded unfinished']);
});
