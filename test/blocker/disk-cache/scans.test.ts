/** A volume marks the pieces of its scans, which reach the disk cache as small reads. */
import { expect, it } from 'vitest';
import { BLOCK, Io, openMap, SIZE, serve, share } from '../../../chaos/fixtures/served-volume.ts';
import { SCAN_BYTES } from '../../../src/blocker/index.ts';
import { ObjectCache } from '../../../src/blocker/object-cache.ts';
import { IO_READ, IO_WRITE, type IoKind } from '../../../src/volume/device.ts';
import { CacheFixture, CHUNK } from './support.ts';

const performer = (served: ReturnType<typeof serve>) => async (kind: IoKind, offset: number, length: number) => {
  const io = new Io(kind, offset, length, 1);
  await new Promise<void>((resolve) => {
    io.onDone = resolve;
    served.submit(io);
  });
  expect(io.result).toBeNull();
};

it('caches only the start of a stream of small writes, however many blocks it crosses', async () => {
  const { store, cache } = await CacheFixture.start();
  const sizeBytes = 16 * BLOCK;
  const perform = performer(serve(store, await openMap(store, 1), { sizeBytes }));
  for (let offset = 0; offset < sizeBytes; offset += CHUNK) await perform(IO_WRITE, offset, CHUNK);
  expect(cache.status().usedBytes).toBe(SCAN_BYTES - CHUNK);
  await perform(IO_WRITE, BLOCK, CHUNK);
  expect(cache.status().usedBytes).toBe(SCAN_BYTES);
});

it('caches nothing of a large read over small, fragmented blocks, and all of a small one', async () => {
  const fixture = await CacheFixture.start();
  const { store: below, cache } = fixture;
  const memory = new ObjectCache(CHUNK, below.immutableObject);
  const store = Object.assign(Object.create(below), { immutableObject: memory.object.bind(memory) });
  const served = serve(store, await openMap(store, 1));
  const perform = performer(served);
  await perform(IO_WRITE, 0, SIZE);
  await share(served);
  for (const offset of [CHUNK, 3 * CHUNK]) await perform(IO_WRITE, offset, CHUNK);
  await share(served);
  cache.evictAll();
  await fixture.pass(2000);

  await perform(IO_READ, 0, SIZE);
  expect(cache.status()).toMatchObject({ misses: expect.toSatisfy((count) => count >= 3), usedBytes: 0 });
  await perform(IO_READ, BLOCK, 2 * CHUNK);
  expect(cache.status().usedBytes).toBe(2 * CHUNK);
});
