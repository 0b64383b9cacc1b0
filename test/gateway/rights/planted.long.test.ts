/** The rights matrix detects mistakes in the authorization. */
import { afterEach, expect, it, vi } from 'vitest';
import { SSO_KEY } from '../../../src/base/index.ts';
import * as acl from '../../../src/objects/auth/acl.ts';
import { Authentication } from '../../../src/objects/auth/authentication.ts';
import * as userKeys from '../../../src/objects/auth/user-keys.ts';
import * as context from '../../../src/objects/operations/context.ts';
import * as effects from '../../../src/objects/operations/effects.ts';
import * as hashes from '../../../src/objects/operations/hash-access.ts';
import * as reach from '../../../src/objects/operations/large/reach.ts';
import { unlessRefused } from '../../../src/objects/operations/types.ts';
import * as versions from '../../../src/objects/operations/versions.ts';
import * as restrictions from '../../../src/objects/policy/restrictions.ts';
import { KINDS, runKeyMatrix } from './key-matrix.ts';
import { CLIENTS, runMatrix } from './matrix.ts';

const { openOther } = context;
const { allowsEffect, enforceEffect } = effects;
const { keyAllows } = restrictions;

const underAllow = (permission: string) => runMatrix(CLIENTS['a member with one Allow'], true, [permission]);
const underDeny = (permission: string) => runMatrix(CLIENTS['an owner with one Deny'], true, [permission]);
const withKey = (kind: keyof typeof KINDS) => runKeyMatrix('anna', KINDS[kind], true);
const violation = (shape: RegExp) => ({ violations: expect.arrayContaining([expect.stringMatching(shape)]) });

function alwaysAllow(planted: Parameters<typeof allowsEffect>[1]): void {
  vi.spyOn(effects, 'allowsEffect').mockImplementation((on, effect) => effect === planted || allowsEffect(on, effect));
}

afterEach(() => vi.restoreAllMocks());

it('detects a bulk deletion of versions with only s3:DeleteObject', async () => {
  vi.spyOn(context, 'openOther').mockImplementation((opened, action, resource, permission) =>
    openOther(opened, action, resource, permission === 's3:DeleteObjectVersion' ? 's3:DeleteObject' : permission),
  );
  vi.spyOn(versions, 'deleteVersion').mockImplementation(async ({ core, resource }, version, conditions) =>
    unlessRefused(await core.index.removeVersion({ ...resource, version, conditions })),
  );
  expect(await underAllow('DeleteObject')).toMatchObject(violation(/POST \/bucket\?delete.*needs DeleteObjectVersion/));
});

it('detects a manifest that reaches what its writer may not read', async () => {
  vi.spyOn(reach, 'enforcePrefixReach').mockResolvedValue();
  expect(await underAllow('PutObject')).toMatchObject(violation(/x-object-manifest.*needs GetObject/));
});

it('detects a POST that rewrites a version', async () => {
  alwaysAllow('destroy-version');
  expect(await underAllow('PutObject')).toMatchObject(violation(/POST \/v1.*needs DeleteObjectVersion/));
});

it('detects a copy that inherits tags against a Deny', async () => {
  alwaysAllow('set-tags');
  expect(await underDeny('PutObjectTagging')).toMatchObject(violation(/x-amz-copy-source.*needs PutObjectTagging/));
});

it('detects a hashmap that takes the blocks of a denied object', async () => {
  vi.spyOn(hashes, 'mayUseHashIndex').mockResolvedValue(true);
  expect(await underDeny('GetObject')).toMatchObject(violation(/hashmap.*needs GetObject/));
});

it('detects a restricted key that creates another key', async () => {
  vi.spyOn(context, 'enforceUnrestricted').mockReturnValue();
  expect(await withKey('expiring')).toMatchObject(violation(/PUT \/v1\/keys\/new.*needs own-keys/));
});

it('detects a read-only key that sees a temporary URL key', async () => {
  vi.spyOn(acl, 'withoutSecrets').mockImplementation((headers) => headers);
  expect(await withKey('read-only')).toMatchObject(violation(/HEAD \/v1\/AUTH_demo .*needs owner/));
});

it('detects a confined key that takes the blocks of another bucket', async () => {
  vi.spyOn(hashes, 'mayUseHashIndex').mockResolvedValue(true);
  expect(await withKey('confined elsewhere')).toMatchObject(violation(/hashmap.*needs GetObject/));
});

it('detects a confined key whose manifest reaches another bucket', async () => {
  vi.spyOn(reach, 'enforcePrefixReach').mockResolvedValue();
  expect(await withKey('confined elsewhere')).toMatchObject(violation(/x-object-manifest.*needs read-snapshot/));
});

it('detects a confined key that opens a bucket of the same name in another account', async () => {
  vi.spyOn(restrictions, 'keyAllows').mockImplementation((identity, action, resource, permission) =>
    keyAllows(identity, action, { ...resource, account: identity?.account ?? '' }, permission),
  );
  expect(await runKeyMatrix('bob', KINDS.confined, true)).toMatchObject(violation(/GET \/v1.*needs GetObject/));
});

it('detects a bulk deletion beyond the bucket of a confined key', async () => {
  vi.spyOn(restrictions, 'keyAllows').mockImplementation(
    (...asked) => asked[3] === 's3:DeleteObject' || keyAllows(...asked),
  );
  expect(await withKey('confined elsewhere')).toMatchObject(violation(/bulk-delete.*needs DeleteObject/));
});

it('detects a key that outlives its expiry', async () => {
  vi.spyOn(userKeys, 'hasExpired').mockReturnValue(false);
  expect(await withKey('expired')).toMatchObject(violation(/GET \/bucket.*needs GetObject/));
});

it('detects a condition that discloses a share against a Deny', async () => {
  vi.spyOn(effects, 'enforceEffect').mockImplementation((on, effect) =>
    effect === 'read-access' ? undefined : enforceEffect(on, effect),
  );
  expect(await underDeny('GetObjectAcl')).toMatchObject(violation(/x-if-sharing.*412 and needs GetObjectAcl/));
});

it('detects a single sign-on whose session outlives the link', async () => {
  const { openSession } = Authentication.prototype;
  vi.spyOn(Authentication.prototype, 'openSession').mockImplementation(function (this: Authentication, found, key) {
    return openSession.call(this, found, key === SSO_KEY ? undefined : key);
  });
  expect(await withKey('from single sign-on, and unlinked')).toMatchObject(violation(/GET \/v1.*needs GetObject/));
});
