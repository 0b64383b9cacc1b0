/** Clones that name a format, have labels, or decline the account of their object. */
import { randomBytes } from 'node:crypto';
import { gzipSync } from 'node:zlib';
import { beforeEach, expect, it, vi } from 'vitest';
import type { Input } from '../../../src/api/handlers.ts';
import { CLONE_FORMATS } from '../../../src/api/volumes/volumes.ts';
import { ACCOUNT_LABEL } from '../../../src/base/index.ts';
import { IMAGE_FORMATS } from '../../../src/images/formats.ts';
import type { RequestHeaders } from '../../gateway/swift/client.ts';
import { type AccountCluster, newAccountCluster } from '../accounts/account-cluster.ts';

const FILE = '/demo/images/disk';
const DISK = Buffer.alloc(8192, 1);
const PACKED = gzipSync(DISK);

let cluster: AccountCluster;
let anna: RequestHeaders;

beforeEach(async () => {
  cluster = await newAccountCluster();
  anna = await cluster.addUser('demo:anna');
  await cluster.store(anna, { method: 'PUT', path: 'demo/images' });
  await upload(PACKED);
});

const upload = (body: Uint8Array) => cluster.store(anna, { method: 'PUT', path: FILE.slice(1), body });
const clone = (body: Partial<Input<'cloneFile'>['body']>) =>
  cluster.admin.request('cloneFile', {
    query: { ifMissing: true },
    body: { file: FILE, name: randomBytes(4).toString('hex'), ...body },
  });
const notIn = (format: string) => ({ code: 'invalid-argument', message: `${FILE} is not in ${format} format` });

it('offers all formats that can be imported', () => {
  expect(CLONE_FORMATS).toEqual(IMAGE_FORMATS);
});

it('serves a stored layout only to clones of its format', async () => {
  expect(await clone({ format: 'gz' })).toMatchObject({ size: DISK.length });
  expect(await clone({ format: 'raw' })).toMatchObject({ size: 512 });
  for (const format of CLONE_FORMATS.filter((each) => each !== 'raw' && each !== 'gz'))
    await expect(clone({ format })).rejects.toMatchObject({ ...notIn(format), hint: 'it looks like gz' });
  expect(await clone({ format: 'gz' })).toMatchObject({ size: DISK.length });
  await expect(clone({ format: 'gz', file: `${FILE}2` })).rejects.toMatchObject({ code: 'not-found' });
});

it('unpacks once for ten concurrent clones, and for later ones', async () => {
  const writes = vi.spyOn(cluster.blockStore, 'writeBlock');
  const clones = await Promise.all(Array.from({ length: 10 }, (_, at) => clone({ format: at % 2 ? 'gz' : 'auto' })));
  clones.push(await clone({ format: 'gz' }));
  expect([new Set(clones.map(({ size }) => size)), writes.mock.calls.length]).toEqual([new Set([DISK.length]), 1]);
});

it('does not take the layout of an object that has replaced the one whose format it has verified', async () => {
  const { objects } = cluster;
  const look = objects.look.bind(objects);
  // The index owner's lookup for the map is the first one after the gateway has read the object.
  const read = vi.spyOn(cluster.core.data, 'read');
  const replace = vi.spyOn(objects, 'look').mockImplementation(async (...request) => {
    if (read.mock.calls.length === 0) return look(...request);
    replace.mockRestore();
    await upload(gzipSync(DISK).fill(0, 0, 3));
    // This stores a layout of the new object.
    await cluster.files('layOut', {
      ...KEY,
      reading: 'auto',
      upload: (await look(KEY)).object!.upload,
      disk: await emptyDisk(),
    });
    return look(...request);
  });
  await expect(clone({ format: 'gz' })).rejects.toMatchObject(notIn('gz'));
});

const KEY = { account: 'demo', container: 'images', name: 'disk' };
const emptyDisk = () =>
  cluster.core.data.withGeneration(async (generation) => ({ size: 512, blockBytes: 4 << 20, blocks: [], generation }));

it('sets labels and declines the account in the command that creates the clone', async () => {
  const request = { name: 'vm', labels: { tier: 'gold' }, account: null };
  const created = await clone(request);
  expect(created).toMatchObject({ account: null, accountInherited: false, warnings: [] });
  expect([created.labels, cluster.calls.count('label')]).toEqual([{ tier: 'gold' }, 0]);
  expect((await clone({ name: 'owned', labels: { tier: 'gold' }, account: 'demo' })).labels).toEqual({
    tier: 'gold',
    [ACCOUNT_LABEL]: 'demo',
  });

  await cluster.store(anna, { method: 'DELETE', path: FILE.slice(1) });
  expect(await clone(request)).toMatchObject({ id: created.id });
  for (const other of [{ labels: { tier: 'tin' } }, { name: 'owned' }])
    await expect(clone({ ...request, ...other })).rejects.toMatchObject({ code: 'exists' });
});

it('gives the clone of a snapshot its labels, and the inherited or the named account', async () => {
  await clone({ name: 'vm', account: 'demo' });
  await cluster.snapshot('vm', 'monday');
  const cloneSnapshot = (body: Input<'cloneSnapshot'>['body']) =>
    cluster.admin.request('cloneSnapshot', { name: 'monday', body });
  expect((await cloneSnapshot({ name: 'a', labels: { k: 'v' } })).labels).toEqual({ k: 'v', [ACCOUNT_LABEL]: 'demo' });
  expect(await cloneSnapshot({ name: 'b', labels: { k: 'v' }, account: 'other' })).toMatchObject({ account: 'other' });
  const tooMany = Object.fromEntries(Array.from({ length: 65 }, (_, at) => [`k${at}`, '']));
  for (const labels of [tooMany, { [ACCOUNT_LABEL]: 'other' }])
    await expect(cloneSnapshot({ name: 'c', labels })).rejects.toMatchObject({ code: 'invalid-argument' });
  expect(cluster.registry.isTaken('c')).toBe(false);
});
