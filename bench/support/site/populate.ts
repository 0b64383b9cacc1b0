/** Fills a site with images, clones, accounts and objects, whose settings vary. */
import { hash, randomBytes, randomInt } from 'node:crypto';
import { forEachBounded } from '../../../src/base/index.ts';
import { withNbd } from '../nbd.ts';
import { range, type Site, type Tenant, type TenantClients } from './site.ts';

const MIB = 1024 ** 2;
const DAY_MS = 86_400_000;
const PAGE_BYTES = 4096;
const WRITES_PER_CLONE = 16;
/** One of this many objects has metadata, tags and versions. */
const VARIED_EVERY = 100;
export const BULK_PREFIX = 'bulk/';
export const SHARED_OBJECT = 'shared';

export interface SiteSize {
  readonly imageBytes: number;
  readonly clones: number;
  readonly accounts: number;
  readonly objects: number;
}

/** Returns up to 4 KiB of incompressible data that depends only on the path. */
export function bodyOf(path: string): Buffer {
  const bytes = hash('shake128', path, { outputLength: PAGE_BYTES, outputEncoding: 'buffer' });
  return bytes.subarray(0, bytes.readUInt16BE() % PAGE_BYTES);
}

export async function populate(site: Site, size: SiteSize): Promise<Tenant[]> {
  const { admin } = site;
  const tenants: Tenant[] = [];
  for (const place of range(size.accounts)) tenants.push(await site.addTenant(`tenant${place}`));
  for (const [place, tenant] of tenants.entries()) {
    const { account } = tenant;
    const clients = await site.connect(tenant);
    await admin.request('addUser', { body: { account, user: 'guest', member: true } });
    if (place % 2 === 0) await admin.request('setQuota', { account, body: { bytes: 2 ** 40 + place } });
    await createBuckets(clients, account, place);
    await putObjects(clients, account, Math.ceil(size.objects / size.accounts));
  }
  await createVolumes(site, tenants, size);
  await admin.request('createToken', { body: { name: 'monitoring', role: 'reader' } });
  await admin.request('setTrashRetention', { body: { retentionMs: 3 * DAY_MS } });
  await admin.request('createSchedule', { body: { name: 'yearly', labels: { tier: '0' }, cron: '@yearly', keep: 3 } });
  return tenants;
}

async function createBuckets({ sdk, swift }: TenantClients, account: string, place: number): Promise<void> {
  const Bucket = `${account}-files`;
  await sdk.createBucket({ Bucket, ...(place % 3 === 1 && { ACL: 'public-read' }) });
  await sdk.createBucket({ Bucket: `${account}-vault`, ObjectLockEnabledForBucket: true });
  await sdk.putBucketTagging({ Bucket, Tagging: { TagSet: [{ Key: 'owner', Value: account }] } });
  const deny = { Effect: 'Deny', Principal: '*', Action: 's3:DeleteObject', Resource: `arn:aws:s3:::${Bucket}/bulk/*` };
  await sdk.putBucketPolicy({ Bucket, Policy: JSON.stringify({ Version: '2012-10-17', Statement: [deny] }) });
  const rule = { ID: 'old', Status: 'Enabled', Filter: { Prefix: 'tmp/' }, Expiration: { Days: 1 + place } } as const;
  await sdk.putBucketLifecycleConfiguration({ Bucket, LifecycleConfiguration: { Rules: [rule] } });
  const CORSRules = [{ AllowedMethods: ['GET'], AllowedOrigins: [`https://${account}.example`] }];
  if (place % 2 === 1) await sdk.putBucketCors({ Bucket, CORSConfiguration: { CORSRules } });
  await swift('POST', '', { 'x-account-meta-temp-url-key': randomBytes(8).toString('hex') });
  await swift('POST', `/${Bucket}`, {
    'x-container-meta-quota-count': '10000000',
    'x-container-write': 'tenant0:guest',
  });
  await sdk.putObject({ Bucket, Key: SHARED_OBJECT, Body: account });
  await swift('POST', `/${Bucket}/${SHARED_OBJECT}`, { 'x-delete-after': '8640000' });
  const access = { 'x-object-sharing': 'read=AUTH_tenant0', 'x-object-public': 'true' };
  await swift('POST', `/${Bucket}/${SHARED_OBJECT}?update`, access);
}

async function putObjects({ sdk, bulk }: TenantClients, account: string, count: number): Promise<void> {
  const varied = Math.max(4, Math.floor(count / VARIED_EVERY));
  await forEachBounded(range(count), 32, async (place) => {
    const path = `${account}-files/${BULK_PREFIX}${place % 50}/${place}`;
    if (place >= varied) return void (await bulk.ask('PUT', path, bodyOf(path)));
    const object = { Bucket: `${account}-vault`, Key: `λ ${place}.txt` };
    await sdk.putObject({
      ...{ ...object, Body: randomBytes(randomInt(100_000)), ContentType: 'text/x-log', CacheControl: 'max-age=60' },
      ...{ Metadata: { place: String(place) }, Tagging: `kind=${place % 7}` },
      ...(place % 4 === 0 && {
        ObjectLockMode: 'COMPLIANCE',
        ObjectLockRetainUntilDate: new Date(Date.now() + DAY_MS),
      }),
      ...(place % 4 === 1 && { ObjectLockLegalHoldStatus: 'ON' }),
    });
    if (place % 4 === 2) await sdk.deleteObject(object);
    if (place % 4 !== 0) await sdk.putObject({ ...object, Body: bodyOf(path), ACL: 'public-read' });
  });
  const large = { Bucket: `${account}-files`, Key: 'multipart' };
  const { UploadId } = await sdk.createMultipartUpload(large);
  const Parts = await Promise.all(
    [5 * MIB, 1234].map(async (bytes, place) => {
      const { ETag } = await sdk.uploadPart({ ...large, UploadId, PartNumber: place + 1, Body: randomBytes(bytes) });
      return { ETag, PartNumber: place + 1 };
    }),
  );
  await sdk.completeMultipartUpload({ ...large, UploadId, MultipartUpload: { Parts } });
  await sdk.copyObject({ ...large, Key: 'copy', CopySource: `${large.Bucket}/${large.Key}` });
}

/** The three images are an object, a snapshot, and an object that is deleted after it was cloned. */
async function createVolumes(site: Site, tenants: readonly Tenant[], { imageBytes, clones }: SiteSize): Promise<void> {
  const { admin } = site;
  const { sdk } = await site.connect(tenants[0]!);
  const Bucket = 'tenant0-files';
  for (const Key of ['image0', 'image1']) await sdk.putObject({ Bucket, Key, Body: randomBytes(imageBytes) });
  await admin.request('createVolume', { body: { name: 'golden', size: imageBytes } });
  await write(
    site.uri('golden'),
    range(imageBytes / MIB).map((place) => place * MIB),
    MIB,
  );
  await admin.request('snapshotVolume', { name: 'golden', body: { name: 'golden@image' } });
  await admin.request('protectVolume', { name: 'golden@image' });
  await forEachBounded(range(clones), 4, async (place) => {
    const name = `clone${place}`;
    const body = { name, size: imageBytes + 4 * MIB, account: tenants[place % tenants.length]!.account };
    if (place % 3 === 2) await admin.request('cloneSnapshot', { name: 'golden@image', body });
    else
      await admin.request('cloneFile', {
        body: { ...body, file: `/tenant0/${Bucket}/image${place % 3}`, format: 'raw' },
      });
    const offsets = range(WRITES_PER_CLONE).map(() => randomInt(body.size / PAGE_BYTES) * PAGE_BYTES);
    await write(site.uri(name, place >> 2), offsets, PAGE_BYTES);
    await admin.request('labelVolume', { name, body: { tier: String(place % 4), vm: `vm${place >> 1}` } });
    if (place % 5 === 0) await admin.request('limitVolume', { name, body: { iops: 10_000 + place } });
    if (place % 5 === 1) await admin.request('protectVolume', { name });
    if (place % 5 === 2) await admin.request('grantAccess', { name, body: { client: `host${place}`, readOnly: true } });
  });
  await admin.request('snapshotGroup', { body: { suffix: 'group', volumes: ['clone0', 'clone1'] } });
  await write(site.uri('clone0'), [0], PAGE_BYTES);
  await sdk.deleteObject({ Bucket, Key: 'image1' });
}

function write(uri: string, offsets: readonly number[], lengthBytes: number): Promise<void> {
  return withNbd(uri, async (disk) => {
    await forEachBounded(offsets, 8, (offset) => disk.write(offset, randomBytes(lengthBytes)));
    await disk.flush();
  });
}
