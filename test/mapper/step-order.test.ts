/** A map publishes nothing that a failed sync has left in doubt. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { GcFixture } from '../../chaos/fixtures/gc.ts';
import { ArchipelagoError } from '../../src/base/index.ts';
import { DurableEnd } from '../../src/mapper/durable-end.ts';
import { SortedMap } from '../../src/mapper/table/core/sorted-map.ts';
import { PrunedTable } from '../../src/mapper/table/pruned-table.ts';

async function withFailingSync() {
  const fixture = new GcFixture();
  const id = fixture.create('disk');
  const map = await fixture.open(id);
  await fixture.write(id, 0);
  vi.spyOn(map.store, 'sync').mockRejectedValue(new ArchipelagoError('io-error', 'the sync has failed'));
  return { map, readLog: () => fixture.store.readLog(id) };
}

it('a checkpoint keeps the header and the journal until its pages are durable', async () => {
  const { map, readLog } = await withFailingSync();
  const { header, segments } = (await readLog())!;
  await expect(map.checkpoint()).rejects.toThrow('the sync has failed');
  expect(await readLog()).toMatchObject({ header, segments: expect.arrayContaining([...segments]) });
});

it('a flush reports the end of the journal only when that is durable', async () => {
  const { map } = await withFailingSync();
  const advance = vi.spyOn(DurableEnd.prototype, 'advance');
  onTestFinished(() => advance.mockRestore());
  await expect(map.flush()).rejects.toThrow('the sync has failed');
  expect(advance).not.toHaveBeenCalled();
});

it('a flush appends no sync marker until the data is durable', async () => {
  const { map, readLog } = await withFailingSync();
  Object.assign(map.store, { isExact: false });
  const before = structuredClone(await readLog());
  await expect(map.flush()).rejects.toThrow('the sync has failed');
  expect(structuredClone(await readLog())).toEqual(before);
});

it('the repair of a table keeps the header until its pages are durable', async () => {
  const { map } = await withFailingSync();
  const writeHeader = vi.spyOn(map.store, 'writeHeader');
  const state = { root: null, journal: new SortedMap() };
  const table = await PrunedTable.read(state as never, { generation: map.naming } as never);
  await expect(table.checkpoint(map.store, [], 1)).rejects.toThrow('the sync has failed');
  expect(writeHeader).not.toHaveBeenCalled();
});
