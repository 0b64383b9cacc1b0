import { expect, it } from 'vitest';
import { copyImage } from '../../src/images/copy.ts';
import { nbdSink } from '../../src/images/endpoints.ts';

it('finishes a copy to an NBD export only after a successful flush', async () => {
  const client = { info: {}, sizeBytes: 512, flush: () => Promise.reject(new Error('the flush has failed')) };
  await expect(nbdSink(client as never).finish(512)).rejects.toThrow('the flush has failed');
});

it.each([
  { minBlockBytes: 512, written: [69_632, 4096] },
  { minBlockBytes: 65_536, written: [65_536, 65_536] },
])('omits zeros in whole blocks of $minBlockBytes bytes, or in pages', async ({ minBlockBytes, written }) => {
  const image = Buffer.alloc(3 * 65_536).fill(1, 70_000, 70_001);
  const writes: number[] = [];
  const done = () => Promise.resolve();
  const write = async (offset: number, data: Uint8Array) => void writes.push(offset, data.length);
  const client = { info: { minBlockBytes }, sizeBytes: image.length, write, zero: done, flush: done };
  const source = { sizeBytes: image.length, read: async () => image, close: done };
  await copyImage({ source, sink: nbdSink(client as never) });
  expect(writes).toEqual(written);
});
