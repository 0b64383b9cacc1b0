/** What `sync --delete` keeps although the source does not list it. */
import { expect, it } from 'vitest';
import { text } from '../../src/gateway/object-http/exchange.ts';
import { startGateway } from './support.ts';

const BOX = 'object:/demo/box';
const DELETE = { deletes: true };

it('keeps all objects after a failed upload, although the server would delete them', async () => {
  const { sync, store, write, names, intercept } = await startGateway();
  await store({ remote: 'old' });
  write({ 'in/local': 'new' });
  intercept(async ({ url }, handle) => (url.includes('box/local') ? text(500, 'Failed.') : handle()));
  await expect(sync('in', BOX, DELETE)).rejects.toThrow('Failed');
  expect(await names()).toEqual(['remote']);
});

it("keeps the destination's own marker, and the objects that are excluded relative to it", async () => {
  const { sync, store, write, names, request } = await startGateway();
  await store({ 'top/cache/a': 'old' });
  for (const name of ['top/', 'top/gone/'])
    await request('PUT', `box/${name}`, '', { 'content-type': 'application/directory' });
  write({ 'in/local': 'new' });
  await sync('in', `${BOX}/top`, { ...DELETE, excludes: ['/cache/'] });
  expect(await names()).toEqual(['top/', 'top/cache/a', 'top/local']);
});

it('keeps a folder with an excluded file, even if an object needs its name', async () => {
  const { sync, store, write, read } = await startGateway();
  await store({ a: 'new' });
  write({ 'out/a/work.tmp': 'mine' });
  await expect(sync(BOX, 'out', { ...DELETE, excludes: ['*.tmp'] })).rejects.toThrow('out/a');
  expect(read('out')).toEqual({ 'a/work.tmp': 'mine' });
});

it('keeps a file whose object is shared after the listing', async () => {
  const { sync, store, write, read, request, intercept } = await startGateway();
  const share = (name: string) =>
    request('POST', `box/${name}?update`, undefined, { 'x-object-sharing': 'read=other' });
  await store({ early: '1', late: '2' });
  await share('early');
  write({ 'out/late': '2' });
  intercept(({ url }, handle) => (url.endsWith('box/late') ? share('late').then(handle) : handle()));
  await sync(BOX, 'out', { ...DELETE, user: 'other:bob' });
  expect(read('out')).toEqual({ early: '1', late: '2' });
});
