/** The storage classes of buckets and objects, through S3 and Swift. */
import { randomBytes } from 'node:crypto';
import { PutObjectCommand, S3 } from '@aws-sdk/client-s3';
import { describe, expect, it } from 'vitest';
import { MemoryContent, openMemoryStore } from '../../../src/blocker/index.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import { blockHash } from '../../../src/objects/core/hashes.ts';
import { hashedReport } from '../../../src/objects/damage/healer.ts';
import { SnapshotsInMemory } from '../../objects/kept-snapshots.ts';
import type { WorldParts } from '../swift/world.ts';
import { failure, s3World } from './world.ts';

/** Large enough for deduplication, and for a lookup before the upload. */
const DATA = randomBytes(66 << 10);
const COLD = { name: 'cold', pool: 'ec', s3Name: 'STANDARD_IA' };

/** `bucket` has the default class, and `logs` the class `cold`. The class `fast` has no S3 name. */
async function setUp(parts: Partial<WorldParts> = {}) {
  const content = new MemoryContent();
  const blockStore = openMemoryStore({ hasClasses: true, content });
  const world = await s3World(systemClock, { blockStore, ...parts });
  // Another process manages the classes.
  const classes = openMemoryStore({ hasClasses: true, content }).classes!;
  await classes.add(COLD);
  await classes.add({ name: 'fast', pool: 'ssd' });
  const setClass = (container: string, name: string) =>
    world.objects.changeContainer({ account: 'demo', container, headers: {}, mayCreate: true, class: name });
  await setClass('logs', 'cold');
  const credentials = world.users.s3Keys('demo:anna');
  const s3 = new S3({
    endpoint: world.endpoint,
    region: 'us-east-1',
    defaultsMode: 'standard',
    credentials,
    maxAttempts: 1,
  });
  const at = (path: string) => ({ Bucket: path.split('/')[0]!, Key: path.split('/')[1]! });
  const recordOf = async (path: string) =>
    (await world.objects.look({ account: 'demo', container: at(path).Bucket, name: at(path).Key })).object!;
  const blockOf = async (path: string) => (await recordOf(path)).pieces![0]!.block!;
  return {
    ...world,
    s3,
    content,
    classes,
    setClass,
    at,
    recordOf,
    blockOf,
    put: (path: string, StorageClass?: string, Body = DATA) =>
      s3.putObject({ ...at(path), Body, StorageClass: StorageClass as never }),
    copy: (CopySource: string, path: string, StorageClass?: string) =>
      s3.copyObject({ ...at(path), CopySource, StorageClass: StorageClass as never }),
    /** Checks the content, and that the record names the class that has the block. */
    async classOf(path: string, data = DATA) {
      const { className } = (await classes.locate(await blockOf(path)))!;
      expect((await recordOf(path)).class ?? 'default').toBe(className);
      expect((await world.viaSwift({ method: 'GET', path: `demo/${path}` })).body.equals(data)).toBe(true);
      return className;
    },
  };
}

describe('an upload', () => {
  it("takes the request's class, else the bucket's, and shares blocks only within it", async () => {
    const { put, classOf, blockOf, viaSwift, setClass } = await setUp();
    await put('bucket/plain');
    await put('bucket/named', 'STANDARD_IA');
    await put('logs/plain');
    await put('logs/named', 'STANDARD');
    await setClass('bucket', 'fast');
    await viaSwift({ method: 'PUT', path: 'demo/bucket/swift', body: DATA });
    const paths = ['bucket/plain', 'bucket/named', 'logs/plain', 'logs/named', 'bucket/swift'];
    expect(await Promise.all(paths.map((path) => classOf(path)))).toEqual([
      'default',
      'cold',
      'cold',
      'default',
      'fast',
    ]);
    const blocks = await Promise.all(paths.map(blockOf));
    expect([blocks[2], blocks[3]]).toEqual([blocks[1], blocks[0]]);
    expect(new Set(blocks.map(({ generation }) => generation)).size).toBe(3);
  });

  it("reaches the bucket's class through a gateway that has not noticed any class yet", async () => {
    const { put, classOf, blockStore } = await setUp();
    expect(blockStore.classes!.isInUse).toBe(false);
    await put('logs/small', undefined, Buffer.from('small'));
    expect(await classOf('logs/small', Buffer.from('small'))).toBe('cold');
  });

  it('by hashmap copies the blocks that are in another class', async () => {
    const { put, classOf, viaSwift, setClass } = await setUp();
    const body = JSON.stringify({ bytes: DATA.length, hashes: [blockHash(DATA)] });
    const putHashmap = async () =>
      (await viaSwift({ method: 'PUT', path: 'demo/logs/a?hashmap&format=json', body })).status;
    await put('bucket/a');
    expect(await putHashmap()).toBe(409);
    const headers = { 'content-type': 'application/octet-stream' };
    await viaSwift({ method: 'POST', path: 'demo/bucket', headers, body: DATA });
    expect([await putHashmap(), await classOf('logs/a')]).toEqual([201, 'cold']);
    await setClass('logs', 'fast');
    expect([await putHashmap(), await classOf('logs/a')]).toEqual([201, 'fast']);
  });

  it('in parts keeps the class of its start, and so do copied parts', async () => {
    const { s3, at, put, copy, classOf, setClass } = await setUp();
    await put('bucket/source');
    const upload = { ...at('logs/a'), UploadId: (await s3.createMultipartUpload(at('logs/a'))).UploadId };
    await setClass('logs', 'fast');
    const { CopyPartResult } = await s3.uploadPartCopy({ ...upload, PartNumber: 1, CopySource: 'bucket/source' });
    expect((await s3.listParts(upload)).StorageClass).toBe('STANDARD_IA');
    expect((await s3.listMultipartUploads({ Bucket: 'logs' })).Uploads).toMatchObject([
      { StorageClass: 'STANDARD_IA' },
    ]);
    const Parts = [{ PartNumber: 1, ETag: CopyPartResult!.ETag }];
    const { ETag } = await s3.completeMultipartUpload({ ...upload, MultipartUpload: { Parts } });
    expect(await classOf('logs/a')).toBe('cold');
    await copy('logs/a', 'logs/a', 'STANDARD');
    expect(await classOf('logs/a')).toBe('default');
    expect(await s3.headObject({ ...at('logs/a'), PartNumber: 1 })).toMatchObject({ ETag, PartsCount: 1 });
  });

  it('from a form takes the class of its field', async () => {
    const { s3, endpoint, classOf } = await setUp();
    await s3.putBucketAcl({ Bucket: 'bucket', ACL: 'public-read-write' });
    const body = new FormData();
    body.set('key', 'a');
    body.set('x-amz-storage-class', 'STANDARD_IA');
    body.set('file', new Blob([DATA]));
    expect((await fetch(`${endpoint}/bucket`, { method: 'POST', body })).status).toBe(204);
    expect(await classOf('bucket/a')).toBe('cold');
  });

  it('is refused for an unknown class, and in a bucket whose class is gone', async () => {
    const { put, classes, viaSwift } = await setUp();
    expect(await failure(put('bucket/a', 'GLACIER'))).toBe('400 InvalidStorageClass');
    await classes.remove('cold', (await classes.close('cold'))!);
    expect(await failure(put('logs/a'))).toBe('400 InvalidStorageClass');
    const refused = await viaSwift({ method: 'PUT', path: 'demo/logs/a', body: DATA });
    expect([refused.status, String(refused.body)]).toEqual([409, expect.stringContaining('storage class')]);
    await put('logs/a', 'STANDARD');
  });

  it('needs no class on a store without classes', async () => {
    const { anna } = await s3World();
    const put = (StorageClass: 'STANDARD' | 'STANDARD_IA') =>
      failure(anna.send(new PutObjectCommand({ Bucket: 'bucket', Key: 'a', Body: 'a', StorageClass })));
    expect([await put('STANDARD'), await put('STANDARD_IA')]).toEqual(['no failure', '400 InvalidStorageClass']);
  });
});

describe('a copy', () => {
  it("takes the request's class, else the bucket's, but a rename keeps its own", async () => {
    const { put, copy, classOf, blockOf, viaSwift } = await setUp();
    const swift = (method: string, from: string, destination: string) =>
      viaSwift({ method, path: `demo/${from}`, headers: { destination } });
    await put('bucket/a', 'STANDARD_IA');
    await copy('bucket/a', 'bucket/plain');
    await copy('bucket/a', 'logs/shared');
    await swift('COPY', 'bucket/a', 'bucket/swift');
    await swift('COPY', 'bucket/a', 'bucket/a');
    await swift('MOVE', 'bucket/a', 'bucket/renamed');
    await swift('MOVE', 'bucket/swift', 'logs/moved');
    const paths = ['bucket/plain', 'logs/shared', 'bucket/renamed', 'logs/moved'];
    expect(await Promise.all(paths.map((path) => classOf(path)))).toEqual(['default', 'cold', 'cold', 'cold']);
    expect(await blockOf('logs/shared')).toEqual(await blockOf('bucket/renamed'));
  });

  it('of a large object does not share segments of another class', async () => {
    const { put, copy, classOf, viaSwift } = await setUp();
    await put('bucket/segment');
    await viaSwift({
      method: 'PUT',
      path: 'demo/bucket/large',
      body: '',
      headers: { 'x-object-manifest': 'bucket/seg' },
    });
    await copy('bucket/large', 'logs/a');
    expect(await classOf('logs/a')).toBe('cold');
  });

  it("of a snapshot has the snapshot's class", async () => {
    const snapshots = new SnapshotsInMemory();
    const snapshot = { name: 'v1', bytes: 512, etag: 'snapshot-1', contentType: '', modifiedAtMs: 0, hasMd5: false };
    const object = { ...snapshot, snapshotId: snapshots.add(512), class: 'fast', async *read() {} };
    const has = (container: string) => container === 'snapshots';
    const reader = { has, containers: async () => [], objects: async () => [], object: async () => object };
    const { copy, recordOf } = await setUp({ snapshots: snapshots.of(1), reader });
    await copy('snapshots/v1', 'logs/a');
    expect(await recordOf('logs/a')).toMatchObject({ class: 'fast', snapshot: { root: null } });
  });
});

it('shows the S3 name of a class, and STANDARD for a class without one', async () => {
  const { s3, at, put, setClass } = await setUp();
  await put('logs/a');
  await put('logs/b', 'STANDARD');
  await setClass('logs', 'fast');
  await put('logs/c');
  const rows = ['STANDARD_IA', 'STANDARD', 'STANDARD'].map((StorageClass) => ({ StorageClass }));
  expect((await s3.listObjectsV2({ Bucket: 'logs' })).Contents).toMatchObject(rows);
  expect((await s3.listObjectVersions({ Bucket: 'logs' })).Versions).toMatchObject(rows);
  expect(await s3.getObjectAttributes({ ...at('logs/a'), ObjectAttributes: ['StorageClass'] })).toMatchObject(rows[0]!);
  expect(await s3.headObject(at('logs/a'))).toMatchObject(rows[0]!);
  expect((await s3.headObject(at('logs/c'))).StorageClass).toBeUndefined();
});

it('reads an object with one operation, in the pool of its class', async () => {
  const { put, content, table, core } = await setUp();
  await put('logs/a');
  const pools: string[] = [];
  const defer = (run: () => void, pool?: string) => {
    if (pool !== undefined) pools.push(pool);
    setImmediate(run);
  };
  const other = await s3World(systemClock, {
    table,
    blockStore: openMemoryStore({ hasClasses: true, content, defer }),
  });
  // The first read loads the list of classes.
  await other.viaSwift({ method: 'GET', path: 'demo/logs/a' });
  await core.data.retireSharedGeneration();
  await put('logs/b', undefined, randomBytes(100));
  pools.length = 0;
  await other.viaSwift({ method: 'GET', path: 'demo/logs/b' });
  expect(pools).toEqual(['ec']);
});

it('heals a block with its copy in another class', async () => {
  const { put, blockOf, classOf, blockStore, core } = await setUp();
  await put('bucket/a');
  await put('logs/a');
  const block = await blockOf('bucket/a');
  await blockStore.restoreBlock(block, Buffer.from('damage'));
  expect(await core.data.healer.healFromIndex(hashedReport(block, blockHash(DATA)))).toBe(true);
  expect(await classOf('bucket/a')).toBe('default');
});
