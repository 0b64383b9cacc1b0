/** The settings, S3 state and tenant state that the samples of `test/releases` have besides their data. */
import { createHash } from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { S3 } from '@aws-sdk/client-s3';
import { expect, onTestFinished, vi } from 'vitest';
import { gatewayOrigins } from '../../../chaos/process/file-service.ts';
import { cliInProcess } from '../../gateway/cli/in-process.ts';
import type { Cluster } from './cluster.ts';
import { type CreatedUser, s3Clients } from './s3.ts';
import { CREDENTIALS, hashVolume, RELEASES } from './samples.ts';

const OWNER = { user: CREDENTIALS['x-auth-user'], key: CREDENTIALS['x-auth-key'] };
const TRASHED_CHECKSUM = 'ceb90b63cdc58b3c77b5a9a5e35fb92bd0868614976332175a93c14d259ff3cf';

const sha256 = (content: Uint8Array | string) => createHash('sha256').update(content).digest('hex');

/**
 * Checks what the sample's release could store. The cluster must already serve objects. This restores from both
 * trashes, so it works once for each unpacked sample.
 */
export async function expectFeatures(cluster: Cluster, sample: string): Promise<void> {
  const secretFile = join(RELEASES, sample, 's3-secret.sha256');
  if (!existsSync(secretFile)) return;
  const { s3 } = await cluster.json<CreatedUser>('account', 's3', OWNER.user);
  expect(sha256(s3.secretKey)).toBe(readFileSync(secretFile, 'utf8').trim());
  const { sdk } = await s3Clients(cluster, { account: 'demo', user: 'test', key: '', authUrl: authUrlOf(cluster), s3 });
  await expectBucket(sdk);
  await expectSettings(cluster);
  expect(JSON.stringify(await asOwner(cluster, 'share', 'ls'))).toContain('guest');
  if (existsSync(join(cluster.directory, 'link.txt'))) await expectTenants(cluster);
}

async function expectBucket(sdk: S3): Promise<void> {
  const Bucket = 'vault';
  const { Versions = [], DeleteMarkers } = await sdk.listObjectVersions({ Bucket });
  expect(DeleteMarkers).toMatchObject([{ Key: 'versions', IsLatest: true }]);
  const found: unknown[] = [];
  for (const { Key, VersionId, ETag } of Versions) {
    const { Body, ObjectLockLegalHoldStatus } = await sdk.getObject({ Bucket, Key, VersionId });
    const { TagSet } = await sdk.getObjectTagging({ Bucket, Key, VersionId });
    found.push([Key, VersionId, ETag, sha256(await Body!.transformToByteArray()), ObjectLockLegalHoldStatus, TagSet]);
  }
  const blue = [{ Key: 'colour', Value: 'blue' }];
  const parts = 'part1'.repeat(1 << 20) + 'part2'.repeat(1 << 20);
  expect(found).toEqual([
    ['held', '1000000017', '"0eb29f5d6149e84750bcd6f6e741a7a1"', sha256('held'), 'ON', []],
    ['parts', '1000000018', '"816d3c8c78705f60469a0035ad723381-2"', sha256(parts), undefined, []],
    ['versions', '1000000015', '"c3827720fe0d820ea0e83dd768861b43"', sha256('two'.repeat(5000)), undefined, blue],
    ['versions', '1000000014', '"f97c5d29941bfb1b2fdab0874906ab82"', sha256('one'), undefined, blue],
  ]);
  expect(JSON.parse((await sdk.getBucketPolicy({ Bucket })).Policy!).Statement).toEqual([
    { Effect: 'Allow', Principal: '*', Action: 's3:GetObject', Resource: 'arn:aws:s3:::vault/held' },
  ]);
  expect((await sdk.getBucketLifecycleConfiguration({ Bucket })).Rules).toEqual([
    { ID: 'tmp', Status: 'Enabled', Filter: { Prefix: 'tmp/' }, Expiration: { Days: 9 } },
  ]);
}

async function expectSettings(cluster: Cluster): Promise<void> {
  const { request } = cluster.admin('n1');
  expect(await request('volumeInfo', { name: 'snap' })).toMatchObject({ protected: true });
  expect(await request('volumeInfo', { name: 'clone' })).toMatchObject({ limits: { iops: 5000 } });
  expect(await cluster.json('access', 'ls', 'disk')).toMatchObject([{ client: 'host7' }]);
  const siteSchedules = existsSync(join(cluster.directory, 'site')) ? [{ cron: '30 2 29 2 *', keep: 50 }] : [];
  expect(await request('listSchedules')).toMatchObject([...siteSchedules, { cron: '@yearly', keep: 99 }]);
  expect(await request('listTokens')).toMatchObject([{ role: 'reader' }]);
  expect(JSON.stringify(await cluster.json('account', 'quota', 'demo'))).toContain(String(2 ** 40));

  await cluster.json('trash', 'restore', 'trashed');
  expect(await hashVolume(cluster, 'trashed')).toBe(TRASHED_CHECKSUM);
}

/** A confined key, a revoked key, a suspended user, a link to a folder, and an object in the trash. */
async function expectTenants(cluster: Cluster): Promise<void> {
  const read = (file: string) => readFileSync(join(cluster.directory, file), 'utf8').trim();
  const as = (name: string) => {
    const [, user, key] = /ST_USER=(\S+) ST_KEY=(\S+)/.exec(read(`${name}.env`))!;
    return authenticate(cluster, { user: user!, key: key! });
  };
  const gallery = await as('gallery');
  const responses = [await gallery.send('GET', 'docs'), await gallery.send('GET', 'files')];
  responses.push(await gallery.send('POST', 'docs'));
  expect(responses.map(({ status }) => status)).toEqual([200, 403, 403]);
  expect([(await as('leaked')).status, (await as('paused')).status]).toEqual([401, 401]);

  const link = await fetch(`${gatewayOrigins(cluster)[0]}/${read('link.txt')}/kept`);
  expect(await link.text()).toBe('kept\n');
  await asOwner(cluster, 'objects', 'restore', 'object:/demo/docs/folder/deleted');
  const restored = await (await authenticate(cluster, OWNER)).send('GET', 'docs/folder/deleted');
  expect(await restored.text()).toBe('deleted\n');
}

const authUrlOf = (cluster: Cluster) => `${gatewayOrigins(cluster)[0]}/auth/v1.0`;

async function authenticate(cluster: Cluster, { user, key }: typeof OWNER) {
  const { status, headers } = await fetch(authUrlOf(cluster), { headers: { 'x-auth-user': user, 'x-auth-key': key } });
  const token = { 'x-auth-token': headers.get('x-auth-token') ?? '' };
  const send = (method: string, path: string) =>
    fetch(`${headers.get('x-storage-url')}/${path}`, { method, headers: token });
  return { status, send };
}

/** Runs a tenant's command that must succeed, and returns its JSON. */
async function asOwner(cluster: Cluster, ...args: string[]): Promise<unknown> {
  vi.stubEnv('ST_AUTH', authUrlOf(cluster)).stubEnv('ST_USER', OWNER.user).stubEnv('ST_KEY', OWNER.key);
  onTestFinished(() => void vi.unstubAllEnvs());
  const { status, stdout, stderr } = await cliInProcess([...args, '--json']);
  expect(status, stderr).toBe(0);
  return JSON.parse(stdout);
}
