/** An upload of unchanged content repairs a damaged object, and leaves an intact one alone. */
import { expect, it, vi } from 'vitest';
import { openMemoryStore } from '../../src/blocker/index.ts';
import { image, startGateway } from './support.ts';

it.each([
  ['in/disk', {}],
  ['in', { verifies: true }],
])('sync of %s sends only the block with a flipped bit', async (source, options) => {
  const blockStore = openMemoryStore();
  const writes = vi.spyOn(blockStore, 'writeBlock');
  const { sync, write, request, requests } = await startGateway({ blockStore });
  const content = image('first', 'second');
  write({ 'in/disk': content });
  const upload = () => sync(source, 'object:/demo/box', options);
  await upload();
  requests.length = 0;
  expect(await upload()).toMatchObject({ files: 0, unchanged: 1 });
  expect(requests.filter((line) => line.startsWith('PUT'))).toEqual([]);
  const [generation, index] = writes.mock.calls.find(([, , bytes]) => bytes.byteLength === 'second'.length)!;
  await blockStore.remove('object', [{ generation, index }]);
  await blockStore.writeBlock(generation, index, Buffer.from('recond'));
  expect(await sync('in', 'object:/demo/box')).toMatchObject({ files: 0 });
  expect(await upload()).toMatchObject({ files: 1, transferredBytes: 'second'.length });
  expect((await request('GET', 'box/disk')).body.equals(content)).toBe(true);
});

it('refuses verification to a user who may only read', async () => {
  const { sync, store, write, request, intercept } = await startGateway();
  await store({ file: 'same' });
  await request('POST', 'box', undefined, { 'x-container-read': 'other' });
  write({ file: 'same' });
  const statuses: number[] = [];
  intercept(async ({ url }, handle) => {
    const response = await handle();
    if (url.includes('verify')) statuses.push(response.status);
    return response;
  });
  expect(await sync('file', 'object:/demo/box', { user: 'other:bob' })).toMatchObject({ unchanged: 1 });
  expect(statuses).toEqual([403]);
});
