/** The folder markers of `sync` must not look like files to S3 clients. */
import { expect, it } from 'vitest';
import { startGateway } from './support.ts';

const MARKER = { 'content-type': 'application/directory' };

it('sync ends its markers with a slash, also those of version 0.5.0', async () => {
  const { write, sync, names, request, store } = await startGateway();
  await store({ 'file/': '' });
  for (const name of ['old', 'filled']) await request('PUT', `box/${name}`, '', MARKER);
  write({ 'in/new/': '', 'in/old/': '', 'in/filled/x': '1', 'in/file': '2' });
  await sync('in', 'object:/demo/box');
  expect(await names()).toEqual(['file', 'filled', 'filled/x', 'new/', 'old/']);
  await sync('in', 'object:/demo/box', { deletes: true, maxDeletions: 0 });
  expect(await names()).toEqual(['file', 'filled/', 'filled/x', 'new/', 'old/']);
  await expect(sync('in/file', 'object:/demo/box/new')).rejects.toThrow('is a folder');
});
