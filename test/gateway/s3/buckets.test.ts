/** Buckets: their names among tenants, their settings, and DeleteObjects. */
import * as sdk from '@aws-sdk/client-s3';
import fc from 'fast-check';
import { describe, expect, it, vi } from 'vitest';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { ArchipelagoError } from '../../../src/base/index.ts';
import { isBucketName } from '../../../src/gateway/s3/buckets/names.ts';
import { allow, deny, raw, setPolicy, statusOf, store, USERS } from './access.ts';
import { failure, type S3World, s3World } from './world.ts';

const Bucket = 'bucket';
const OPEN = { 'x-container-read': '.r:*,.rlistings', 'x-container-write': '*:*' };

const create = (client: sdk.S3Client, name: string, more: Partial<sdk.CreateBucketRequest> = {}) =>
  client.send(new sdk.CreateBucketCommand({ Bucket: name, ...more }));
const remove = (client: sdk.S3Client, name: string) => client.send(new sdk.DeleteBucketCommand({ Bucket: name }));
const head = (client: sdk.S3Client, name: string) => client.send(new sdk.HeadBucketCommand({ Bucket: name }));
const put = (client: sdk.S3Client, name: string, more: Partial<sdk.PutObjectCommandInput> = {}) =>
  client.send(new sdk.PutObjectCommand({ Bucket: name, Key: 'key', Body: 'data', ...more }));
const setVersioning = ({ anna }: S3World, Status: sdk.BucketVersioningStatus) =>
  anna.send(new sdk.PutBucketVersioningCommand({ Bucket, VersioningConfiguration: { Status } }));
const namesIn = async (world: S3World, path: string, user: 'anna' | 'bob' = 'anna') =>
  String((await world.viaSwift({ method: 'GET', path }, user)).body);
const keysOf = ({ table }: S3World, letters: RegExp) =>
  table.entries.map(({ key }) => String(Buffer.from(key))).filter((key) => letters.test(key));

describe('a bucket name', () => {
  it('is a host name of 3 to 63 characters', async () => {
    const { anna } = await s3World();
    for (const name of ['ab', 'a'.repeat(64), 'Upper', 'a_b', '-ab', 'ab-', 'a..b', 'a.-b', '10.0.0.1'])
      expect(await failure(create(anna, name)), name).toBe('400 InvalidBucketName');
    for (const name of ['007', 'a'.repeat(63), 'a-b.c']) await create(anna, name);
    for (const name of ['auth', 'info', 'healthcheck'])
      expect(await failure(create(anna, name)), name).toBe('409 BucketAlreadyExists');
    const name = fc.string({ unit: fc.constantFrom(...'ab1.-_A/\n'), maxLength: 8 }).filter(isBucketName);
    fc.assert(fc.property(name, (valid) => new URL(`http://${valid}.test`).host === `${valid}.test`));
  });

  it('goes to one of two tenants, and is free once its bucket is removed by any protocol', async () => {
    const world = await s3World();
    const { anna, bob } = world;
    const results = await Promise.all([anna, bob].map((client) => failure(create(client, 'wanted'))));
    expect(results.toSorted()).toEqual(['409 BucketAlreadyExists', 'no failure']);
    await remove(results[0] === 'no failure' ? anna : bob, 'wanted');
    await create(anna, 'wanted');
    await anna.send(
      new sdk.PutBucketTaggingCommand({ Bucket: 'wanted', Tagging: { TagSet: [{ Key: 'a', Value: '' }] } }),
    );
    expect(await failure(head(bob, 'wanted'))).toMatch(/^403/);
    expect(keysOf(world, /^[bk]/)).toHaveLength(2);
    await world.viaSwift({ method: 'POST', path: 'demo?bulk-delete', body: 'wanted' });
    expect(keysOf(world, /^[bk]/)).toEqual([]);
    await create(bob, 'wanted');
    expect(await failure(head(anna, 'wanted'))).toMatch(/^403/);
  });

  it("means the caller's own container first, and Swift ignores a claim", async () => {
    const world = await s3World();
    const { anna, bob, viaSwift } = world;
    expect(await failure(head(bob, Bucket))).toMatch(/^404/);
    expect(await viaSwift({ method: 'PUT', path: 'other/bucket', headers: OPEN }, 'bob')).toMatchObject({
      status: 201,
    });
    expect(await viaSwift({ method: 'POST', path: 'demo/bucket', headers: OPEN })).toMatchObject({ status: 204 });
    await create(anna, Bucket);
    await put(anna, Bucket);
    expect([await namesIn(world, 'demo/bucket'), await namesIn(world, 'other/bucket', 'bob')]).toEqual(['key\n', '']);
    expect(await statusOf(world, 'anonymous', 'GET /bucket/key')).toBe(404);
    // Only the holder frees a claim. The next change of an ACL then takes it.
    await viaSwift({ method: 'PUT', path: 'demo/third', headers: OPEN });
    await viaSwift({ method: 'PUT', path: 'other/third', headers: OPEN }, 'bob');
    await remove(bob, 'third');
    expect(await statusOf(world, 'anonymous', 'GET /third')).toBe(200);
    await remove(bob, Bucket);
    await viaSwift({ method: 'POST', path: 'demo/bucket', headers: OPEN });
    expect(await statusOf(world, 'anonymous', 'GET /bucket/key')).toBe(200);
  });

  it("costs an owner no index call, and a stale answer never leads to another tenant's bucket", async () => {
    const clock = new ManualClock();
    clock.advance(Date.now());
    const world = await s3World(clock);
    const { anna, viaSwift } = world;
    const calls = (['findBucket', 'look'] as const).map((name) => vi.spyOn(world.objects, name));
    for (let count = 0; count < 3; count++) await put(anna, Bucket);
    expect(calls.map(({ mock }) => mock.calls.length)).toEqual([1, 0]);
    await viaSwift({ method: 'DELETE', path: 'demo/bucket/key' });
    await viaSwift({ method: 'DELETE', path: 'demo/bucket' });
    await viaSwift({ method: 'PUT', path: 'other/bucket', headers: OPEN }, 'bob');
    expect(await failure(put(anna, Bucket))).toBe('404 NoSuchBucket');
    await head(anna, Bucket);
    expect(await failure(put(anna, Bucket, { ExpectedBucketOwner: 'demo' }))).toBe('403 AccessDenied');
    await put(anna, Bucket, { Key: 'theirs' });
    await viaSwift({ method: 'PUT', path: 'demo/bucket' });
    await put(anna, Bucket, { Key: 'mine' });
    expect([await namesIn(world, 'demo/bucket'), await namesIn(world, 'other/bucket', 'bob')]).toEqual([
      'mine\n',
      'theirs\n',
    ]);
  });

  it("lets an operator change a tenant's bucket only by naming its owner", async () => {
    const world = await s3World();
    world.users.set('ops:admin', 'operator');
    const operator = world.client('ops:admin');
    await create(world.bob, 'backup');
    await head(operator, 'backup');
    expect(await failure(put(operator, 'backup'))).toBe('403 AccessDenied');
    expect(await failure(remove(operator, 'backup'))).toBe('403 AccessDenied');
    await put(operator, 'backup', { ExpectedBucketOwner: 'other' });
  });
});

describe('a bucket', () => {
  it('keeps its settings when its owner creates it again', async () => {
    const world = await s3World();
    const { anna, carl } = world;
    const Tags = [{ Key: 'a', Value: 'b' }];
    await create(anna, 'site', { ACL: 'public-read', CreateBucketConfiguration: { LocationConstraint: 'EU', Tags } });
    await create(anna, 'site', { ACL: 'private' });
    expect(await statusOf(world, 'anonymous', 'GET /site')).toBe(200);
    expect(await anna.send(new sdk.GetBucketLocationCommand({ Bucket: 'site' }))).toMatchObject({
      LocationConstraint: 'EU',
    });
    expect(await anna.send(new sdk.GetBucketTaggingCommand({ Bucket: 'site' }))).toMatchObject({ TagSet: Tags });
    expect(await failure(create(anna, Bucket, { ACL: 'public-read' }))).toBe('409 BucketAlreadyOwnedByYou');
    expect(await statusOf(world, 'anonymous', 'GET /bucket')).toBe(403);
    expect(await failure(create(carl, 'new'))).toBe('403 AccessDenied');
    await world.viaSwift({ method: 'PUT', path: 'demo/From_Swift' });
    await create(anna, 'From_Swift');
  });

  it('is listed in pages, together with `snapshots`', async () => {
    const { anna, bob } = await s3World();
    for (const name of ['box', 'zoo']) await create(anna, name);
    await create(bob, 'bobs');
    const list = async (input: sdk.ListBucketsRequest) => {
      const pages: string[] = [];
      for await (const { Buckets = [] } of sdk.paginateListBuckets({ client: anna, pageSize: 2 }, input))
        pages.push(Buckets.map(({ Name }) => Name).join());
      return pages;
    };
    expect(await list({})).toEqual(['box,bucket', 'snapshots,zoo']);
    expect(await list({ Prefix: 'bu' })).toEqual(['bucket']);
  });

  it('records versioning, and is not removed while it has a version', async () => {
    const world = await s3World();
    const status = async () => (await world.anna.send(new sdk.GetBucketVersioningCommand({ Bucket }))).Status;
    expect(await status()).toBeUndefined();
    for (const Status of ['Suspended', 'Enabled'] as const) {
      await setVersioning(world, Status);
      expect(await status()).toBe(Status);
    }
    const body = (inner: string) => ({ body: `<VersioningConfiguration>${inner}</VersioningConfiguration>` });
    expect(await statusOf(world, 'anna', 'PUT /bucket?versioning', body('<Status>Off</Status>'))).toBe(400);
    const withMfa = body('<Status>Suspended</Status><MfaDelete>Enabled</MfaDelete>');
    expect(await statusOf(world, 'anna', 'PUT /bucket?versioning', withMfa)).toBe(501);
    await world.anna.send(new sdk.DeleteObjectCommand({ Bucket, Key: 'absent' }));
    expect(await failure(remove(world.anna, Bucket))).toBe('409 BucketNotEmpty');
  });

  it('is never created, listed or removed by a request for an unknown setting', async () => {
    const world = await s3World();
    for (const line of [
      'GET /bucket?website',
      'PUT /new?logging',
      'DELETE /bucket?encryption',
      'PUT /bucket?accelerate',
    ])
      expect(await statusOf(world, 'anna', line), line).toBe(501);
    expect(keysOf(world, /^c/)).toEqual(['cdemo\0bucket']);
  });

  it('takes the largest tag set, and on a full store only changes that need no space', async () => {
    const world = await s3World();
    const { anna } = world;
    const tag = (TagSet: sdk.Tag[]) => anna.send(new sdk.PutBucketTaggingCommand({ Bucket, Tagging: { TagSet } }));
    const tags = async () => (await anna.send(new sdk.GetBucketTaggingCommand({ Bucket }))).TagSet;
    const largest = Array.from({ length: 51 }, (_, at) => ({
      Key: `${at + 10}`.padEnd(128, '€'),
      Value: '€'.repeat(256),
    }));
    expect(await failure(tag(largest))).toBe('400 InvalidTag');
    await tag(largest.slice(1));
    expect(await tags()).toEqual(largest.slice(1));
    Object.assign(world.objects.options, {
      admit() {
        throw new ArchipelagoError('no-space', 'the store is full');
      },
    });
    await tag(largest.slice(49));
    expect(await failure(tag(largest.slice(48)))).toBe('507 InsufficientStorage');
    expect(await tags()).toEqual(largest.slice(49));
    expect(await failure(create(anna, 'new'))).toBe('507 InsufficientStorage');
    await anna.send(new sdk.DeleteBucketTaggingCommand({ Bucket }));
    expect(await failure(tags())).toBe('404 NoSuchTagSet');
    await remove(anna, Bucket);
    expect(keysOf(world, /^[bck]/)).toEqual([]);
  });
});

describe('DeleteObjects', () => {
  const deleteAll = (client: sdk.S3Client, Objects: sdk.ObjectIdentifier[], Quiet?: true) =>
    client.send(new sdk.DeleteObjectsCommand({ Bucket, Delete: { Objects, Quiet } }));
  const errorsOf = ({ Errors = [] }: sdk.DeleteObjectsOutput) => Errors.map(({ Key, Code }) => `${Key} ${Code}`);

  it('deletes exactly the named keys, and reports each failure', async () => {
    const world = await s3World();
    await store(world, '007', '7', '%20a%20', 'a', 'kept');
    const { ETag } = await put(world.anna, Bucket);
    const deleted = [{ Key: '007' }, { Key: ' a ' }, { Key: 'absent' }];
    const failing = [
      { Key: 'kept', ETag },
      { Key: 'a', VersionId: 'x' },
    ];
    const result = await deleteAll(world.anna, [...failing, ...deleted, { Key: 'key', ETag }]);
    expect(result.Deleted).toEqual([...deleted, { Key: 'key' }]);
    expect(errorsOf(result)).toEqual(['kept PreconditionFailed', 'a InvalidArgument']);
    const quiet = await deleteAll(world.anna, [{ Key: '7' }, failing[0]!], true);
    expect([quiet.Deleted, errorsOf(quiet)]).toEqual([undefined, ['kept PreconditionFailed']]);
    expect(await failure(deleteAll(world.anna, [{ Key: 'a', Size: 5 }]))).toBe('501 NotImplemented');
    const many = Array.from({ length: 1000 }, (_, number) => ({ Key: String(number) }));
    expect(await failure(deleteAll(world.anna, [{ Key: 'a' }, ...many]))).toBe('400 MalformedXML');
    expect((await deleteAll(world.anna, many)).Deleted).toEqual(many);
    expect(await namesIn(world, 'demo/bucket')).toBe('a\nkept\n');
  });

  it('adds and deletes markers, and deletes many versions of one key, newest first', async () => {
    const world = await s3World();
    await setVersioning(world, 'Enabled');
    const versions = await store(world, ...Array<string>(150).fill('key'));
    const [added] = (await deleteAll(world.anna, [{ Key: 'key' }])).Deleted!;
    expect(added).toEqual({ Key: 'key', DeleteMarker: true, DeleteMarkerVersionId: expect.any(String) });
    const targets = [added!.DeleteMarkerVersionId, ...versions.toReversed()].map((VersionId) => ({
      Key: 'key',
      VersionId,
    }));
    expect((await deleteAll(world.anna, targets)).Deleted).toEqual([{ ...targets[0], ...added }, ...targets.slice(1)]);
    await remove(world.anna, Bucket);
  });

  it('authorizes each key', async () => {
    const world = await s3World();
    await store(world, 'in/a', 'in/denied', 'out');
    await setPolicy(
      world,
      allow(USERS.bob, 'DeleteObject', 'bucket/in/*'),
      deny('*', 'DeleteObject', 'bucket/in/denied'),
    );
    const targets = [{ Key: 'in/a', VersionId: 'null' }, { Key: 'in/a' }, { Key: 'in/denied' }, { Key: 'out' }];
    expect(await failure(deleteAll(world.carl, targets))).toBe('403 AccessDenied');
    expect(errorsOf(await deleteAll(world.bob, targets))).toEqual(
      ['in/a', 'in/denied', 'out'].map((key) => `${key} AccessDenied`),
    );
    expect(await namesIn(world, 'demo/bucket')).toBe('in/denied\nout\n');
    const body = '<Delete><Object><Key>monday</Key></Object></Delete>';
    expect((await raw(world, 'anna', 'POST /snapshots?delete', { body })).text).toContain('MethodNotAllowed');
  });

  it('fails as a whole while the index is unavailable, so that the client retries', async () => {
    const world = await s3World();
    await store(world, 'a');
    vi.spyOn(world.objects, 'remove').mockRejectedValue(new ArchipelagoError('timeout', 'no owner'));
    expect(await failure(deleteAll(world.anna, [{ Key: 'a' }]))).toBe('503 ServiceUnavailable');
  });
});
