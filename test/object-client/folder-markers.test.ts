/** The folder markers of `sync` and of Swift clients must not look like files to S3 clients. */
import { paginateListObjectsV2 } from '@aws-sdk/client-s3';
import { expect, it } from 'vitest';
import { s3World } from '../gateway/s3/world.ts';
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

it('S3 lists a marker without a slash only while its folder is empty', async () => {
  const { anna, viaSwift } = await s3World();
  const listed = ['a.1', 'a.2', 'a/x', 'empty', 'empty.1', 'file', 'file/x'];
  for (const name of ['a', ...listed])
    await viaSwift({
      method: 'PUT',
      path: `demo/bucket/${name}`,
      body: '',
      headers: /^(a|empty)$/.test(name) ? MARKER : {},
    });
  for (const [pageSize, Delimiter] of [
    [1, ''],
    [1, '/'],
    [100, ''],
  ] as const) {
    const keys: unknown[] = [];
    for await (const page of paginateListObjectsV2({ client: anna, pageSize }, { Bucket: 'bucket', Delimiter }))
      keys.push(...(page.Contents ?? []).map(({ Key }) => Key));
    expect(keys).toEqual(listed.filter((name) => Delimiter === '' || !name.includes('/')));
  }
});
