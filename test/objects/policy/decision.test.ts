/** How a policy and canned ACLs change the verdict on the object `demo/bucket/x`. */
import { expect, it } from 'vitest';
import type { Action, Verdict } from '../../../src/objects/auth/authorize.ts';
import { CANNED_ACL_HEADER, type CannedAcl } from '../../../src/objects/policy/canned-acls.ts';
import { TAG_KEY } from '../../../src/objects/policy/conditions.ts';
import { type AccessRequest, decide } from '../../../src/objects/policy/decision.ts';
import { type BucketPermission, PERMISSIONS } from '../../../src/objects/policy/permissions.ts';
import type { Statement } from '../../../src/objects/policy/policy.ts';

const resource = { account: 'demo', container: 'bucket', name: 'x' };
const anonymous = { identity: null, temporaryUrl: null, referer: undefined };
const user = (account: string, name: string, isMember: boolean) => ({
  ...anonymous,
  identity: { account, user: name, keyId: 'key', isOperator: false, isMember },
});
const CLIENTS = {
  member: user('demo', 'carl', true),
  stranger: user('other', 'bob', false),
  anonymous,
  url: { ...anonymous, temporaryUrl: resource },
  link: { ...anonymous, link: resource },
};
const EVERYONE = 'member stranger anonymous url link';
/** Neither a policy nor an ACL widens a temporary URL or a link. */
const UNSIGNED = 'member stranger anonymous';

const statementWith =
  (effect: Statement['effect']) =>
  (principal: string, permission: BucketPermission, fields: Partial<Statement> = {}): Statement => ({
    ...{ effect, principals: new Set([principal]), permissions: new Set([permission]) },
    ...{ resources: [() => true], patterns: [], conditions: [], ...fields },
  });
const [allow, deny] = [statementWith('Allow'), statementWith('Deny')];

interface Case {
  readonly statements?: Statement[];
  readonly action?: Action;
  readonly acl?: CannedAcl;
  readonly attributes?: object;
  readonly conditionValues?: AccessRequest['conditionValues'];
}

/** Returns the clients whose verdict is reversed. */
function reversed(base: Verdict, permission: BucketPermission, input: Case): string {
  const { statements, action = PERMISSIONS[permission].action, acl, attributes, conditionValues } = input;
  const records = { container: { headers: { [CANNED_ACL_HEADER]: acl } }, object: { attributes } };
  const found = { ...records, policy: statements && { statements } } as unknown as AccessRequest['found'];
  const changed = Object.entries(CLIENTS).filter(([, principal]) => {
    const verdict = decide({ principal, resource, found, conditionValues }, base, action, permission);
    expect([base, base === 'forbidden' ? 'granted' : 'forbidden']).toContain(verdict);
    return verdict !== base;
  });
  return changed.map(([name]) => name).join(' ');
}

const GET = 's3:GetObject';
const LIST = 's3:ListBucket';

it.each([
  ['*', UNSIGNED, EVERYONE],
  ['demo', '', 'member url link'],
  ['demo:carl', 'member', 'member'],
  ['other', 'stranger', 'stranger'],
  ['other:carl', '', ''],
])('the principal %s is allowed as [%s], and denied as [%s]', (principal, allowed, denied) => {
  expect(reversed('forbidden', GET, { statements: [allow(principal, GET)] })).toBe(allowed);
  for (const base of ['granted', 'owner'] as const)
    expect(reversed(base, GET, { statements: [deny(principal, GET)] })).toBe(denied);
});

it('a Deny overrides an Allow and an ACL, and covers versions, which an Allow does not', () => {
  const statements = [allow('*', GET), deny('demo', GET)];
  expect(reversed('forbidden', GET, { statements, attributes: { isPublic: true } })).toBe('stranger anonymous');
  expect(reversed('owner', 's3:GetObjectVersionAttributes', { statements })).toBe('member url link');
  expect(reversed('forbidden', 's3:GetObjectVersion', { statements })).toBe('');
  expect(reversed('owner', 's3:PutObject', { statements })).toBe('');
});

it.each(['Get', 'Put', 'Delete'] as const)('%sBucketPolicy stays with the owner, and in the account', (verb) => {
  const permission = `s3:${verb}BucketPolicy` as const;
  expect(reversed('owner', permission, { statements: [deny('*', permission)] })).toBe('');
  expect(reversed('granted', permission, { statements: [deny('*', permission)] })).toBe(EVERYONE);
  expect(reversed('forbidden', permission, { statements: [allow('*', permission)] })).toBe('member');
});

it.each([
  [GET, 'write'],
  [GET, 'administer'],
  ['s3:PutObject', 'browse'],
] as const)('an Allow of %s lets no client %s', (permission, action) => {
  expect(reversed('forbidden', permission, { statements: [allow('*', permission)], action })).toBe('');
});

it.each([
  ['private', '', ''],
  ['authenticated-read', 'member stranger', ''],
  ['public-read', UNSIGNED, ''],
  ['public-read-write', UNSIGNED, UNSIGNED],
] as const)('the ACL %s lets [%s] list, [%s] write, and no client read', (acl, listing, writing) => {
  const permissions = [LIST, 's3:PutObject', GET, 's3:GetObjectTagging'] as const;
  expect(permissions.map((each) => reversed('forbidden', each, { acl }))).toEqual([listing, writing, '', '']);
});

it('the old versions of a public object stay private', () => {
  const attributes = { isPublic: true };
  expect(reversed('forbidden', GET, { attributes })).toBe(UNSIGNED);
  expect(reversed('forbidden', 's3:GetObjectVersion', { attributes, action: 'administer' })).toBe('');
});

it('a statement needs one of its resources', () => {
  const applies = (permission: BucketPermission, ...paths: string[]) => {
    const resources = paths.map((path) => (text: string) => text === path);
    return reversed('owner', permission, { statements: [deny('*', permission, { resources })] }) !== '';
  };
  expect([applies(GET, 'bucket/y', 'bucket/x'), applies(GET, 'bucket')]).toEqual([true, false]);
  expect([applies(LIST, 'bucket'), applies(LIST, 'bucket/x')]).toEqual([true, false]);
});

it.each([
  [LIST, ['s3:prefix', 's3:delimiter'], true],
  ['s3:ListBucketVersions', ['s3:prefix'], true],
  [GET, ['s3:prefix'], false],
  [GET, ['s3:delimiter'], false],
  [GET, ['aws:Referer', `${TAG_KEY}shared`], true],
  [GET, ['aws:Referer', `${TAG_KEY}secret`], false],
] as const)('%s meets the conditions on %j: %s', (permission, keys, isMet) => {
  const conditions = keys.map((key) => ({ key, isMet: (value: unknown) => value === 'yes', limitsNetwork: false }));
  const request = { attributes: { tags: [{ key: 'shared', value: 'yes' }] }, conditionValues: () => 'yes' };
  const statements = [allow('*', permission, { conditions })];
  expect(reversed('forbidden', permission, { ...request, statements })).toBe(isMet ? UNSIGNED : '');
});

it('a request that continues another one has passed its conditions', () => {
  const conditions = [{ key: 'aws:Referer', isMet: () => false, limitsNetwork: false }] as const;
  const statements = [allow('*', GET, { conditions }), deny('*', GET, { conditions })];
  expect(reversed('forbidden', GET, { statements, conditionValues: () => null })).toBe(UNSIGNED);
});
