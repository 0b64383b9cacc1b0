/** Reads the bytes and settings of a site as its clients do: with nbdcopy, the AWS SDK, Swift and the admin API. */
import assert from 'node:assert/strict';
import { hash } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';
import type { ListObjectVersionsRequest } from '@aws-sdk/client-s3';
import { run } from '../../../chaos/process/programs.ts';
import { FIRST_VOLUME, forEachBounded, GROUP_LABEL } from '../../../src/base/index.ts';
import { BULK_PREFIX, bodyOf, SHARED_OBJECT } from './populate.ts';
import type { Site, Tenant, TenantClients } from './site.ts';

/** What a restore must preserve, by a description of each item. */
export type Inventory = Map<string, unknown>;

const MAX_REPORTED = 20;

/** The ETag of a snapshot that is read as an object contains its id, which a restore changes. */
const withoutIds = (text: string) => text.replace(/snapshot-\d+/, 'snapshot');

/** The bodies of bulk objects follow from their names, so the original site need not read them. */
export async function takeInventory(site: Site, tenants: readonly Tenant[], readsBulk: boolean): Promise<Inventory> {
  const { admin } = site;
  const inventory: Inventory = new Map();
  await addVolumes(site, inventory);
  for (const user of await admin.request('listUsers')) inventory.set(`user ${user.account}:${user.user}`, user);
  inventory.set('tokens', await admin.request('listTokens'));
  inventory.set('trash', (await admin.request('trashStatus')).retentionMs);
  for (const { name, labels, cron, keep } of await admin.request('listSchedules'))
    inventory.set(`schedule ${name}`, { labels, cron, keep });
  await forEachBounded(tenants, 2, async (tenant) => {
    const { account } = tenant;
    const clients = await site.connect(tenant);
    inventory.set(`quota ${account}`, await admin.request('getQuota', { account }));
    inventory.set(`account ${account}`, await swiftHeaders(clients, ''));
    for (const { Name, CreationDate } of (await clients.sdk.listBuckets()).Buckets ?? []) {
      inventory.set(`bucket ${Name}`, { CreationDate, ...(await bucketSettings(clients, Name!)) });
      await addObjects(clients, Name!, inventory, readsBulk);
    }
  });
  return inventory;
}

export function expectEqual(original: Inventory, restored: Inventory, isCompared = (_: string) => true): void {
  const items = [...new Set([...original.keys(), ...restored.keys()])].filter(isCompared);
  const different = items.filter((item) => !isDeepStrictEqual(original.get(item), restored.get(item)));
  const details = different
    .slice(0, MAX_REPORTED)
    .map((item) => `${item}\n  was ${JSON.stringify(original.get(item))}\n  is  ${JSON.stringify(restored.get(item))}`);
  assert(different.length === 0, `${different.length} of ${items.length} items differ:\n${details.join('\n')}`);
}

async function addVolumes(site: Site, inventory: Inventory): Promise<void> {
  const volumes = await site.admin.request('listVolumes', { query: { internal: 'exclude' } });
  await forEachBounded(volumes, 2, async (volume) => {
    const { name, kind, size, blockSize, origin, limits } = volume;
    // A group has a new id after a restore, and a base label belongs to the backups of one cluster.
    const { [GROUP_LABEL]: groupId, ...others } = volume.labels;
    const group = volumes.filter(({ labels }) => groupId && labels[GROUP_LABEL] === groupId).map((each) => each.name);
    const labels = Object.fromEntries(Object.entries(others).filter(([key]) => !key.startsWith('archipelago/backup-')));
    const grants = (await site.admin.request('listAccess', { name })).map(({ client, readOnly }) => [client, readOnly]);
    // Each new cluster has a large, empty volume.
    const checksum =
      name === FIRST_VOLUME.name
        ? null
        : await run('bash', ['-o', 'pipefail', '-c', 'nbdcopy "$0" - | cksum', site.uri(name)]);
    inventory.set(`volume ${name}`, { kind, size, blockSize, origin, limits, labels, group, grants, checksum });
    inventory.set(`protection ${name}`, volume.protected);
  });
}

async function bucketSettings(clients: TenantClients, Bucket: string) {
  const { sdk } = clients;
  const requests = [
    sdk.getBucketAcl({ Bucket }),
    sdk.getBucketCors({ Bucket }),
    sdk.getBucketLifecycleConfiguration({ Bucket }),
    sdk.getBucketPolicy({ Bucket }),
    sdk.getBucketTagging({ Bucket }),
    sdk.getBucketVersioning({ Bucket }),
    sdk.getObjectLockConfiguration({ Bucket }),
  ];
  return { s3: await Promise.all(requests.map(settingOf)), swift: await swiftHeaders(clients, `/${Bucket}`) };
}

async function addObjects(clients: TenantClients, Bucket: string, inventory: Inventory, readsBulk: boolean) {
  const { sdk, bulk } = clients;
  for (let request: ListObjectVersionsRequest = { Bucket }; ; ) {
    const page = await sdk.listObjectVersions(request);
    for (const entry of [...(page.Versions ?? []), ...(page.DeleteMarkers ?? [])])
      inventory.set(`version ${Bucket}/${entry.Key} ${entry.VersionId}`, withoutIds(JSON.stringify(entry)));
    await forEachBounded(page.Versions ?? [], 16, async ({ Key, VersionId }) => {
      const path = `${Bucket}/${Key}`;
      if (Key === SHARED_OBJECT) inventory.set(`share ${path}`, await readShare(clients, path));
      if (Key!.startsWith(BULK_PREFIX)) {
        if (readsBulk)
          assert((await bulk.ask('GET', path)).text === bodyOf(path).toString('latin1'), `${path} differs`);
        return;
      }
      const version = { Bucket, Key, VersionId };
      const { Body, $metadata: _, ...headers } = await sdk.getObject(version);
      const checksum = hash('sha256', await Body!.transformToByteArray());
      const settings = await Promise.all([sdk.getObjectTagging(version), sdk.getObjectAcl(version)].map(settingOf));
      inventory.set(`object ${path} ${VersionId}`, { checksum, ...headers, ETag: withoutIds(headers.ETag!), settings });
    });
    if (!page.IsTruncated) return;
    request = { Bucket, KeyMarker: page.NextKeyMarker, VersionIdMarker: page.NextVersionIdMarker };
  }
}

async function readShare(clients: TenantClients, path: string) {
  const headers = await swiftHeaders(clients, `/${path}`);
  const link = await fetch(clients.endpoint + (headers['x-object-public'] ?? ''));
  return { headers, link: [link.status, await link.text()] };
}

/** A setting that does not exist is represented by its error code. */
function settingOf(request: Promise<{ $metadata: unknown }>): Promise<unknown> {
  return request.then(
    ({ $metadata: _, ...setting }) => setting,
    (error: Error) => (/^NoSuch|NotFound/.test(error.name) ? error.name : Promise.reject(error)),
  );
}

async function swiftHeaders({ swift, endpoint }: TenantClients, path: string): Promise<Record<string, string>> {
  const headers = [...(await swift('HEAD', path))].filter(([name]) =>
    /^x-(account|container|object|delete)-/.test(name),
  );
  return Object.fromEntries(headers.map(([name, value]) => [name, value.replace(endpoint, '')]));
}
