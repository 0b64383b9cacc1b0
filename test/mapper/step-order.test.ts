/** A map publishes nothing that a failed sync has left in doubt. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { GcFixture } from '../../chaos/fixtures/gc.ts';
import { ArchipelagoError } from '../../src/base/index.ts';
import { DurableEnd } from '../../src/mapper/durable-end.ts';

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
