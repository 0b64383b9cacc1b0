/** Object lock through the AWS SDK, and what Swift may do in a locked bucket. */
import * as s3 from '@aws-sdk/client-s3';
import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { parseTimestamp } from '../../../src/gateway/s3/lock-formats.ts';
import { TestClock } from '../../objects/support.ts';
import { failure, s3World } from './world.ts';

const DAY_MS = 86_400_000;
const Bucket = 'bucket';
const Key = 'a';
const DENIED = '403 AccessDenied';
const OK = 'no failure';

async function lockedWorld(DefaultRetention?: s3.DefaultRetention) {
  const clock = new TestClock();
  // The SDK adopts the time of the server's Date header. It sends dates in whole seconds.
  clock.wallOffsetMs = Math.floor(Date.now() / 1000) * 1000;
  const world = await s3World(clock);
  const { anna, viaSwift } = world;
  const configure = (rule?: s3.DefaultRetention) => {
    const configuration = { ObjectLockEnabled: 'Enabled', ...(rule && { Rule: { DefaultRetention: rule } }) } as const;
    return anna.send(new s3.PutObjectLockConfigurationCommand({ Bucket, ObjectLockConfiguration: configuration }));
  };
  await viaSwift({ method: 'POST', path: 'demo/bucket', headers: { 'x-versions-enabled': 'true' } });
  await configure(DefaultRetention);
  const inDays = (days: number) => new Date(clock.wallMs() + days * DAY_MS);
  return {
    ...world,
    clock,
    configure,
    inDays,
    lock: (ObjectLockMode: s3.ObjectLockMode, days: number) => ({
      ObjectLockMode,
      ObjectLockRetainUntilDate: inDays(days),
    }),
    put: async (more: Partial<s3.PutObjectCommandInput> = {}, client = anna) =>
      (await client.send(new s3.PutObjectCommand({ Bucket, Key, Body: 'data', ...more }))).VersionId,
    head: (name = Key, client = anna) => client.send(new s3.HeadObjectCommand({ Bucket, Key: name })),
    remove: (VersionId: string | undefined, BypassGovernanceRetention = false, client = anna) =>
      failure(client.send(new s3.DeleteObjectCommand({ Bucket, Key, VersionId, BypassGovernanceRetention }))),
    retain: (Retention: s3.ObjectLockRetention, more: Partial<s3.PutObjectRetentionCommandInput> = {}, client = anna) =>
      failure(client.send(new s3.PutObjectRetentionCommand({ Bucket, Key, Retention, ...more }))),
  };
}

describe('the configuration of a bucket', () => {
  it('is set at creation or on a versioned bucket, and keeps versioning enabled', async () => {
    const { anna, viaSwift } = await s3World();
    const get = (name: string) => anna.send(new s3.GetObjectLockConfigurationCommand({ Bucket: name }));
    const ObjectLockConfiguration = { ObjectLockEnabled: 'Enabled' } as const;
    for (const name of [Bucket, 'snapshots'])
      expect(await failure(get(name))).toBe('404 ObjectLockConfigurationNotFoundError');
    const enabling = anna.send(new s3.PutObjectLockConfigurationCommand({ Bucket, ObjectLockConfiguration }));
    expect(await failure(enabling)).toBe('409 InvalidBucketState');
    const held = anna.send(new s3.PutObjectCommand({ Bucket, Key, Body: 'x', ObjectLockLegalHoldStatus: 'ON' }));
    expect(await failure(held)).toBe('400 InvalidRequest');
    expect(await failure(anna.send(new s3.GetObjectRetentionCommand({ Bucket, Key })))).toBe('400 InvalidRequest');

    const create = (ObjectLockEnabledForBucket: boolean, name = 'vault') =>
      anna.send(new s3.CreateBucketCommand({ Bucket: name, ObjectLockEnabledForBucket }));
    await create(true);
    expect((await get('vault')).ObjectLockConfiguration).toEqual(ObjectLockConfiguration);
    const VersioningConfiguration = { Status: 'Suspended' } as const;
    const suspension = anna.send(new s3.PutBucketVersioningCommand({ Bucket: 'vault', VersioningConfiguration }));
    expect(await failure(suspension)).toBe('409 InvalidBucketState');
    const headers = { 'x-versions-enabled': 'false' };
    expect((await viaSwift({ method: 'POST', path: 'demo/vault', headers })).status).toBe(409);
    // The client must not believe that the existing bucket has object lock.
    expect(await failure(create(true, Bucket))).toBe('409 BucketAlreadyOwnedByYou');

    await anna.send(new s3.DeleteBucketCommand({ Bucket: 'vault' }));
    await create(false);
    expect(await failure(get('vault'))).toBe('404 ObjectLockConfigurationNotFoundError');
  });

  it('refuses invalid rules, and keeps the previous one', async () => {
    const rule = { Mode: 'COMPLIANCE', Years: 100 } as const;
    const { anna, configure } = await lockedWorld(rule);
    const Mode = 'GOVERNANCE';
    for (const period of [{ Days: 0 }, { Years: -1 }, { Years: 101 }, { Days: 36_501 }])
      expect(await failure(configure({ Mode, ...period }))).toBe('400 InvalidRetentionPeriod');
    for (const bad of [{ Mode }, { Days: 1 }, { Mode, Days: 1, Years: 1 }, { Mode: 'governance', Days: 1 }])
      expect(await failure(configure(bad as s3.DefaultRetention))).toBe('400 MalformedXML');
    const { ObjectLockConfiguration } = await anna.send(new s3.GetObjectLockConfigurationCommand({ Bucket }));
    expect(ObjectLockConfiguration?.Rule).toEqual({ DefaultRetention: rule });
  });

  it('gives its default retention to the objects of every protocol', async () => {
    const { anna, viaSwift, put, head, inDays, lock, configure } = await lockedWorld({ Mode: 'COMPLIANCE', Days: 2 });
    await put({ ...lock('GOVERNANCE', 1), ObjectLockLegalHoldStatus: 'ON' });
    expect(await head()).toMatchObject({ ...lock('GOVERNANCE', 1), ObjectLockLegalHoldStatus: 'ON' });
    await put({ Key: 'put' });
    await anna.send(new s3.CopyObjectCommand({ Bucket, Key: 'copy', CopySource: 'bucket/a' }));
    await viaSwift({ method: 'PUT', path: 'demo/bucket/swift', body: 'x' });
    await viaSwift({ method: 'PUT', path: 'demo/bucket/hashmap?hashmap&format=json', body: '{"bytes":0,"hashes":[]}' });
    await viaSwift({ method: 'COPY', path: 'demo/snapshots/monday', headers: { destination: 'bucket/snapshot' } });
    const uploadInParts = async (name: string, more = {}) => {
      const { UploadId } = await anna.send(new s3.CreateMultipartUploadCommand({ Bucket, Key: name, ...more }));
      const upload = { Bucket, Key: name, UploadId };
      const { ETag } = await anna.send(new s3.UploadPartCommand({ ...upload, PartNumber: 1, Body: 'x' }));
      const MultipartUpload = { Parts: [{ PartNumber: 1, ETag }] };
      await anna.send(new s3.CompleteMultipartUploadCommand({ ...upload, MultipartUpload }));
    };
    await uploadInParts('parts');
    for (const name of ['put', 'copy', 'swift', 'hashmap', 'snapshot', 'parts']) {
      const found = await head(name);
      expect(found, name).toMatchObject(lock('COMPLIANCE', 2));
      expect(found.ObjectLockLegalHoldStatus, name).toBeUndefined();
    }
    await uploadInParts('own-parts', lock('GOVERNANCE', 5));
    await anna.send(
      new s3.CopyObjectCommand({ Bucket, Key: 'own-copy', CopySource: 'bucket/a', ...lock('GOVERNANCE', 5) }),
    );
    for (const name of ['own-parts', 'own-copy']) expect(await head(name), name).toMatchObject(lock('GOVERNANCE', 5));
    await configure({ Mode: 'GOVERNANCE', Years: 3 });
    await put();
    const until = (await head()).ObjectLockRetainUntilDate;
    expect([inDays(3 * 365), inDays(3 * 365 + 1)]).toContainEqual(until);
  });
});

describe('a version', () => {
  it('in compliance mode can only be retained longer, until its retention ends', async () => {
    const { anna, clock, put, lock, inDays, remove, retain } = await lockedWorld();
    const VersionId = await put(lock('COMPLIANCE', 0.002));
    await put();
    const bypass = { VersionId, BypassGovernanceRetention: true };
    const later = { Mode: 'COMPLIANCE', RetainUntilDate: inDays(0.005) } as const;
    expect(await retain(later, { VersionId })).toBe(OK);
    for (const weaker of [{}, { ...later, Mode: 'GOVERNANCE' }, { ...later, RetainUntilDate: inDays(0.004) }] as const)
      expect(await retain(weaker, bypass)).toBe(DENIED);
    expect((await anna.send(new s3.GetObjectRetentionCommand({ Bucket, Key, VersionId }))).Retention).toEqual(later);
    const ofCurrent = anna.send(new s3.GetObjectRetentionCommand({ Bucket, Key }));
    expect(await failure(ofCurrent)).toBe('404 NoSuchObjectLockConfiguration');
    clock.advance(0.005 * DAY_MS - 1);
    expect(await remove(VersionId, true)).toBe(DENIED);
    clock.advance(1);
    expect(await remove(VersionId)).toBe(OK);
  });

  it('in governance mode yields to a bypass, unless it has a legal hold', async () => {
    const { anna, put, lock, remove, retain } = await lockedWorld();
    const [first, second, third] = [
      await put(lock('GOVERNANCE', 1)),
      await put(lock('GOVERNANCE', 1)),
      await put(lock('GOVERNANCE', 1)),
    ];
    const hold = (Status: 'ON' | 'OFF') =>
      anna.send(new s3.PutObjectLegalHoldCommand({ Bucket, Key, VersionId: first, LegalHold: { Status } }));
    const removeAll = async (BypassGovernanceRetention: boolean) => {
      const Delete = { Objects: [first, second].map((VersionId) => ({ Key, VersionId })) };
      const { Errors = [] } = await anna.send(
        new s3.DeleteObjectsCommand({ Bucket, Delete, BypassGovernanceRetention }),
      );
      return Errors.map(({ VersionId, Code }) => `${VersionId} ${Code}`);
    };
    await hold('ON');
    const held = await anna.send(new s3.GetObjectLegalHoldCommand({ Bucket, Key, VersionId: first }));
    expect(held.LegalHold).toEqual({ Status: 'ON' });
    expect(await removeAll(false)).toEqual([`${first} AccessDenied`, `${second} AccessDenied`]);
    expect(await removeAll(true)).toEqual([`${first} AccessDenied`]);
    await hold('OFF');
    expect([await remove(first), await remove(first, true)]).toEqual([DENIED, OK]);
    expect([await retain({}), await retain({}, { BypassGovernanceRetention: true })]).toEqual([DENIED, OK]);
    expect(await remove(third)).toBe(OK);
  });

  it('gets no lock from invalid headers', async () => {
    const { put, lock, inDays, retain, head } = await lockedWorld();
    for (const headers of [
      lock('GOVERNANCE', 0),
      lock('other' as never, 1),
      { ObjectLockMode: 'COMPLIANCE' },
      { ObjectLockRetainUntilDate: inDays(1) },
      { ObjectLockLegalHoldStatus: 'on' as never },
    ] as const)
      expect(await failure(put(headers))).toBe('400 InvalidArgument');
    expect(await failure(head())).toBe('404 NotFound');
    await put();
    expect(await retain({ Mode: 'GOVERNANCE', RetainUntilDate: inDays(-1) })).toBe('400 InvalidArgument');
  });

  it('is locked, inspected and bypassed only with the permission for that', async () => {
    const { anna, bob, viaSwift, put, lock, head, inDays, remove, retain } = await lockedWorld();
    const headers = { 'x-container-read': 'other:bob', 'x-container-write': 'other:bob' };
    await viaSwift({ method: 'POST', path: 'demo/bucket', headers });
    const setPolicy = (Effect: string, Principal: unknown, ...Action: string[]) => {
      const Statement = [{ Effect, Principal, Action, Resource: 'arn:aws:s3:::bucket/*' }];
      return anna.send(
        new s3.PutBucketPolicyCommand({ Bucket, Policy: JSON.stringify({ Version: '2012-10-17', Statement }) }),
      );
    };
    const BOB = { AWS: 'arn:aws:iam::other:root' };
    const longer = { Mode: 'GOVERNANCE', RetainUntilDate: inDays(2) } as const;
    for (const each of [lock('COMPLIANCE', 1), { ObjectLockLegalHoldStatus: 'ON' } as const])
      expect(await failure(put(each, bob))).toBe(DENIED);
    const version = await put(lock('GOVERNANCE', 1));
    expect([await retain(longer, {}, bob), (await head(Key, bob)).ObjectLockMode]).toEqual([DENIED, undefined]);

    await setPolicy('Allow', BOB, 's3:PutObjectRetention', 's3:GetObjectRetention', 's3:DeleteObjectVersion');
    expect([await retain(longer, {}, bob), (await head(Key, bob)).ObjectLockMode]).toEqual([OK, 'GOVERNANCE']);
    const removeInBulk = async (client: s3.S3Client) => {
      const Delete = { Objects: [{ Key, VersionId: version }] };
      return (await client.send(new s3.DeleteObjectsCommand({ Bucket, Delete, BypassGovernanceRetention: true })))
        .Errors?.[0]?.Code;
    };
    const bypasses = async (client: s3.S3Client) => [
      await remove(version, true, client),
      await retain({}, { BypassGovernanceRetention: true }, client),
      await removeInBulk(client),
    ];
    expect(await bypasses(bob)).toEqual([DENIED, DENIED, 'AccessDenied']);
    await setPolicy('Deny', '*', 's3:BypassGovernanceRetention');
    expect(await bypasses(anna)).toEqual([DENIED, DENIED, 'AccessDenied']);
    await setPolicy('Allow', BOB, 's3:DeleteObjectVersion', 's3:BypassGovernanceRetention');
    expect(await remove(version, true, bob)).toBe(OK);
    expect(await failure(head())).toBe('404 NotFound');
  });
});

describe('Swift in a locked bucket', () => {
  it('cannot replace the content by a manifest, but can share the object and revoke that', async () => {
    const { viaSwift, put, lock } = await lockedWorld();
    await put(lock('COMPLIANCE', 1));
    const post = async (headers: Record<string, string>) =>
      (await viaSwift({ method: 'POST', path: 'demo/bucket/a?update', headers })).status;
    expect(await post({ 'x-object-manifest': 'bucket/other' })).toBe(403);
    expect([await post({ 'x-object-sharing': 'read=AUTH_other' }), await post({ 'x-object-sharing': '' })]).toEqual([
      202, 202,
    ]);
    expect(String((await viaSwift({ method: 'GET', path: 'demo/bucket/a' })).body)).toBe('data');
  });

  it('cannot have a locked manifest, and does not remove a locked segment with one', async () => {
    const { anna, viaSwift, put, lock, inDays, retain, configure } = await lockedWorld();
    const VersionId = await put({ Key: 'segment', ...lock('COMPLIANCE', 1) });
    const manifests = [
      { method: 'PUT', path: 'demo/bucket/a', body: '', headers: { 'x-object-manifest': 'bucket/seg' } },
      { method: 'PUT', path: 'demo/bucket/a?multipart-manifest=put', body: '[{"path":"bucket/segment"}]' },
    ];
    for (const manifest of manifests) {
      expect((await viaSwift(manifest)).status).toBe(201);
      expect(await retain({ Mode: 'GOVERNANCE', RetainUntilDate: inDays(1) })).toBe('400 InvalidRequest');
    }
    await configure({ Mode: 'GOVERNANCE', Days: 1 });
    for (const manifest of manifests) expect((await viaSwift(manifest)).status).toBe(409);
    await anna.send(new s3.CopyObjectCommand({ Bucket, Key: 'whole', CopySource: 'bucket/a' }));
    await viaSwift({ method: 'DELETE', path: 'demo/bucket/a?multipart-manifest=delete' });
    for (const object of [{ Key: 'segment', VersionId }, { Key: 'whole' }]) {
      const { Body, ObjectLockMode } = await anna.send(new s3.GetObjectCommand({ Bucket, ...object }));
      expect([await Body!.transformToString(), typeof ObjectLockMode]).toEqual(['data', 'string']);
    }
    expect((await viaSwift({ method: 'DELETE', path: 'demo/bucket' })).status).toBe(409);
  });
});

describe('a timestamp', () => {
  const dates = fc.date({ min: new Date(0), max: new Date('9999-12-30'), noInvalidDate: true });

  it('means the same moment in every zone and precision', () => {
    fc.assert(
      fc.property(dates, fc.integer({ min: -23, max: 23 }), fc.stringMatching(/^\d{0,6}$/), (date, hours, digits) => {
        const local = new Date(date.getTime() + hours * 3_600_000).toISOString().slice(0, -1);
        const zone = `${hours < 0 ? '-' : '+'}${String(Math.abs(hours)).padStart(2, '0')}:00`;
        expect(parseTimestamp(`${local}${digits}${zone}`)).toBe(date.getTime());
      }),
    );
  });

  it('is refused or rendered as it was sent when a character changes', () => {
    fc.assert(
      fc.property(dates, fc.nat(23), fc.constantFrom(...'0123456789 -:.TZé', ''), (date, place, character) => {
        const text = [...date.toISOString()].with(place, character).join('');
        const ms = parseTimestamp(text);
        if (ms !== null) expect(new Date(ms).toISOString().slice(0, 19)).toBe(text.slice(0, 19));
      }),
    );
    for (const text of [
      '',
      '2030-02-30T00:00:00Z',
      '2030-01-01T24:00:00Z',
      '2030-01-01T00:00:00',
      '9999-12-31T23:59:59-01:00',
    ])
      expect(parseTimestamp(text), text).toBeNull();
  });
});
