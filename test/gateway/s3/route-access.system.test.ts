/** Every route of the route table, against every kind of client. */
import { hash } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import { systemClock } from '../../../src/daemon/clock.ts';
import type { Route } from '../../../src/gateway/s3/request.ts';
import { ROUTES } from '../../../src/gateway/s3/routes.ts';
import { isBucketPermission, managesPolicy, PERMISSIONS } from '../../../src/objects/policy/permissions.ts';
import { openEncryptedMemoryStore } from '../../support/encrypted-store.ts';
import { allow, type Caller, deny, raw, setPolicy, store, USERS } from './access.ts';
import { type S3World, s3World } from './world.ts';

const STRANGERS = ['carl', 'bob', 'anonymous'] as const;
const TAGS = '<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>';

/** A route without a valid body here is still tested, up to the point where it reads its body. */
const BODIES: Readonly<Record<string, string>> = {
  PutBucketAcl: '<AccessControlPolicy/>',
  PutBucketEncryption: '<ServerSideEncryptionConfiguration><Rule/></ServerSideEncryptionConfiguration>',
  PutBucketPolicy: JSON.stringify({ Statement: allow('nobody', 'GetObject') }),
  PutBucketTagging: TAGS,
  PutBucketVersioning: '<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>',
  PutObject: 'new',
  PutObjectAcl: '<AccessControlPolicy/>',
  PutObjectTagging: TAGS,
};

/** The source of a copy is public, so that only the target is tested. Only an encrypted store has all routes. */
async function prepare(): Promise<S3World> {
  const world = await s3World(systemClock, { blockStore: openEncryptedMemoryStore() });
  await store(world, 'key');
  await raw(world, 'anna', 'PUT /bucket/source', { headers: { 'x-amz-acl': 'public-read' }, body: 'source' });
  return world;
}

async function send(world: S3World, caller: Caller, route: Route, isForVersion = false) {
  const { operation, method, level, subresource, header } = route;
  const path = { service: '/', bucket: '/bucket', object: '/bucket/key' }[level];
  const query = new URLSearchParams(isForVersion ? { versionId: 'null' } : {});
  if (subresource !== undefined) query.set(subresource, { 'list-type': '2', uploadId: 'none' }[subresource] ?? '');
  if (operation.startsWith('UploadPart')) query.set('partNumber', '1');
  const body = BODIES[operation];
  const headers = {
    ...(header && { [header]: 'bucket/source' }),
    ...(body && { 'content-md5': hash('md5', body, 'base64') }),
  };
  const before = world.table.entries;
  const { status } = await raw(world, caller, `${method} ${path}?${query}`, { headers, body });
  return { status, hasChanged: world.table.entries !== before };
}

const DENIED = { status: 403, hasChanged: false };

describe.each(ROUTES.filter(({ level }) => level !== 'service'))('$operation', (route) => {
  const permissions = route.action === null ? [] : [route.permission, route.versionPermission];
  // DeleteObjects authorizes each of its keys.
  const cases = permissions
    .filter(isBucketPermission)
    .filter((permission) => route.level === 'object' || PERMISSIONS[permission].level === 'bucket');

  if (cases.length === 0)
    it('changes nothing for a member, another tenant or an anonymous client', async () => {
      const world = await prepare();
      for (const caller of STRANGERS) {
        const { status, hasChanged } = await send(world, caller, route);
        expect([caller, status >= 400, hasChanged]).toEqual([caller, true, false]);
      }
    });

  it.each(cases)('needs %s and nothing else', async (permission) => {
    const isForVersion = permission !== permissions[0];
    const attempt = (world: S3World, caller: Caller) => send(world, caller, route, isForVersion);
    const world = await prepare();
    for (const caller of STRANGERS) expect(await attempt(world, caller), caller).toEqual(DENIED);
    await setPolicy(
      world,
      allow(
        '*',
        Object.keys(PERMISSIONS).filter((other) => other !== permission),
      ),
    );
    for (const caller of STRANGERS) expect(await attempt(world, caller), caller).toEqual(DENIED);
    await setPolicy(world, allow('*', '*'), deny('*', permission));
    for (const caller of managesPolicy(permission) ? STRANGERS : (['anna', ...STRANGERS] as const))
      expect(await attempt(world, caller), caller).toEqual(DENIED);

    // The attributes of an object also need the right to read it.
    const policy = allow(USERS.carl, [permission, permission.replace('Attributes', '')]);
    await setPolicy(world, policy);
    expect(await attempt(world, 'bob')).toEqual(DENIED);
    const twin = await prepare();
    await setPolicy(twin, policy);
    const asOwner = await attempt(twin, 'anna');
    expect([403, 500, 501]).not.toContain(asOwner.status);
    expect(await attempt(world, 'carl')).toEqual(asOwner);
  });
});

it.each(ROUTES.filter(({ level }) => level === 'service'))('$operation shows no bucket to others', async (route) => {
  const world = await prepare();
  await setPolicy(world, allow('*', '*'));
  for (const caller of STRANGERS)
    expect((await raw(world, caller, `${route.method} /`)).text).not.toContain('<Name>bucket</Name>');
});
