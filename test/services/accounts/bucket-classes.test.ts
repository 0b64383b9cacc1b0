/** The default class of a bucket in the admin API, and the classes that pass between objects and volumes. */
import { expect, it } from 'vitest';
import { LATEST_LEVEL, propose } from '../../../src/registry/index.ts';
import { refuseBucketClass } from '../../../src/services/classes/bucket-classes.ts';
import { newAccountCluster } from './account-cluster.ts';

const [account, bucket, file] = ['demo', 'images', '/demo/images/base.raw'];

async function setUp() {
  const cluster = await newAccountCluster(LATEST_LEVEL, { servesSnapshots: true });
  const anna = await cluster.addUser('demo:anna');
  await cluster.store(anna, { method: 'PUT', path: 'demo/images' });
  for (const name of ['cold', 'fast']) await propose(cluster.raft, { type: 'addClass', name, pool: name });
  const setClass = (name: string) =>
    cluster.admin.request('setBucketClass', { account, body: { bucket, class: name } });
  return { ...cluster, anna, setClass };
}

it('sets only a class that exists, and keeps that class from being removed', async () => {
  const { admin, access, files, setClass, store, anna } = await setUp();
  const getClass = (bucket: string) => admin.request('getBucketClass', { account, query: { bucket } });
  await expect(setClass('slow')).rejects.toThrow("there is no class 'slow'");
  await expect(getClass('other')).rejects.toThrow("has no bucket 'other'");
  await setClass('cold');
  await store(anna, { method: 'POST', path: 'demo/images', headers: { 'x-container-meta-a': 'b' } });
  expect(await getClass(bucket)).toEqual({ account, bucket, class: 'cold' });
  await expect(refuseBucketClass(access, files, 'cold')).rejects.toThrow('1 bucket: object:/demo/images');
  await setClass('default');
  await refuseBucketClass(access, files, 'cold');
});

it("gives a clone the object's class, and a published snapshot that of the snapshot", async () => {
  const { admin, raft, objects, setClass, snapshot, store, anna } = await setUp();
  const clone = async (name: string, fields = {}) =>
    (await admin.request('cloneFile', { body: { file, name, ...fields } })).class;
  await setClass('cold');
  await store(anna, { method: 'PUT', path: file.slice(1), body: 'boot'.repeat(128) });
  expect([await clone('a'), await clone('b', { class: 'fast', account })]).toEqual(['cold', 'fast']);
  await snapshot('b', 'v1');
  await admin.request('publishSnapshot', { name: 'v1', body: { file: '/demo/images/published' } });
  await store(anna, { method: 'COPY', path: 'demo/snapshots/v1', headers: { destination: 'images/copied' } });
  for (const name of ['published', 'copied'])
    expect((await objects.look({ account, container: bucket, name })).object).toMatchObject({ class: 'fast' });
  await admin.request('removeVolume', { name: 'a' });
  await propose(raft, { type: 'closeClass', name: 'cold' });
  expect(await clone('c')).toBeUndefined();
});
