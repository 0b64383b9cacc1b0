/** A download takes content from a local file only while that file and the object still have it. */
import { readFileSync, rmSync } from 'node:fs';
import { expect, it } from 'vitest';
import { startGateway } from './support.ts';

const BOX = 'object:/demo/box';

it.each([
  ['stays', 0],
  ['is edited', 4],
  ['is truncated', 4],
])('verifies the block of a local file that %s after it was hashed', async (event, transferredBytes) => {
  const { sync, store, write, read, intercept } = await startGateway();
  await store({ copy: 'same' });
  write({ 'out/origin': 'same' });
  intercept(({ url }, handle) => {
    if (event !== 'stays' && url.includes('hashmap')) write({ 'out/origin': event === 'is edited' ? 'edit' : '' });
    return handle();
  });
  expect(await sync(BOX, 'out')).toMatchObject({ files: 1, transferredBytes });
  expect(read('out')).toEqual({ copy: 'same', origin: expect.any(String) });
});

it.each([
  ['the object is replaced', 'next'],
  ['the object gains trailing zeros', 'same\0'],
  ['the file is removed', 'same'],
])('does not rename a local file into place if %s', async (_, content) => {
  const { sync, store, write, path, intercept } = await startGateway();
  await store({ renamed: 'same' });
  write({ 'out/origin': 'same' });
  intercept(async ({ method, url }, handle) => {
    if (method !== 'HEAD' || !url.endsWith('/renamed')) return handle();
    if (content === 'same') rmSync(path('out/origin'));
    else await store({ renamed: content });
    return handle();
  });
  await sync(BOX, 'out', { deletes: true });
  expect(readFileSync(path('out/renamed'), 'utf8')).toBe(content);
});

it('does not rename a local file over one that was saved during the run', async () => {
  const { sync, store, write, read, intercept } = await startGateway();
  await store({ renamed: 'same' });
  write({ 'out/origin': 'same' });
  intercept(({ method, url }, handle) => {
    if (method === 'HEAD' && url.endsWith('/renamed')) write({ 'out/renamed': 'an hour of work' });
    return handle();
  });
  await expect(sync(BOX, 'out', { deletes: true })).rejects.toThrow('was created during the run');
  expect(read('out')).toMatchObject({ origin: 'same', renamed: 'an hour of work' });
});
