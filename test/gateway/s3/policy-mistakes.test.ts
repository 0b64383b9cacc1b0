/** Policies that cannot do what they say. */
import { expect, it } from 'vitest';
import { parsePolicy } from '../../../src/objects/policy/parse.ts';
import { allow, deny, raw, setPolicy, statusOf, store, USERS } from './access.ts';
import { s3World } from './world.ts';

const policyOf = (...Statement: object[]) => JSON.stringify({ Statement });
const like = (key: string) => ({ StringLike: { [key]: 'a*' } });

it.each([
  ['such as arn:aws:s3:::bucket/*.', deny('*', 'DeleteObject', 'bucket')],
  ['such as arn:aws:s3:::bucket/*.', deny('*', 'DeleteObject*', 'bucket/')],
  ['such as arn:aws:s3:::bucket.', deny('*', 'ListBucket', 'bucket/*')],
  ['"s3:DeleteObject" applies to no', deny('*', ['DeleteBucket', 'DeleteObject'], 'bucke?')],
  ['"s3:GetObject" applies to no', allow('*', 'GetObject', 'bucket')],
  ['"s3:GetObject" has the condition key', deny('*', ['ListBucket', 'GetObject'], 'bucket*', like('s3:prefix'))],
  ['key "s3:prefix"', deny('*', '*', 'bucket/*', like('s3:prefix'))],
  ['key "s3:ExistingObjectTag/a"', deny('*', 'ListBucket', 'bucket', like('s3:ExistingObjectTag/a'))],
  ['key "s3:x-amz-acl"', deny('*', 'DeleteObject', 'bucket/*', like('s3:x-amz-acl'))],
])('refuses a new statement with %s, and loads a stored one', (message, statement) => {
  expect(() => parsePolicy(policyOf(statement), 'bucket')).toThrow(message);
  expect(parsePolicy(policyOf(statement)).statements).toHaveLength(1);
});

it.each([
  deny('*', '*', 'bucket'),
  deny('*', 'Delete*', 'b?cket/a'),
  deny('*', ['ListBucket', 'GetObject'], 'b*t'),
  deny('*', 'GetObject', '*.jpg'),
  deny('*', 'GetObject', 'bucket/*', { StringNotLike: { 's3:prefix': 'a*' } }),
  allow('*', ['ListBucket', 'GetObject'], 'bucket/*'),
])('accepts $Effect of $Action on $Resource', (statement) => {
  expect(parsePolicy(policyOf(statement), 'bucket').statements).toHaveLength(1);
});

it.each([
  ['{"Statement": [\n  {},\n]}', 'character ] at line 3, column 1'],
  ["{'a': 1, 'b': 2}", "character ' at line 1, column 2"],
  ['{"a": true\n "b": 2}', 'character " at line 2, column 2'],
  ['{"a\\u00e9": [-1.5e3, null, Deny]}', 'character D at line 1, column 28'],
  ['{"a": "\\x"}', 'character x at line 1, column 9'],
  ['\ufeff{}', 'character U+FEFF at line 1, column 1'],
  ['{}}', 'character } at line 1, column 3'],
  ['{"a": [', 'end at line 1, column 8'],
])('locates the syntax error in %j', (text, position) => {
  expect(() => parsePolicy(text)).toThrow(`not valid JSON: unexpected ${position}.`);
});

it("refuses an unknown user of the bucket's account, but keeps applying a policy whose user is removed", async () => {
  const world = await s3World();
  await store(world, 'a');
  await setPolicy(world, ...[USERS.carl, USERS.anna, `${USERS.bob}by`].map((user) => deny(user, 'GetObject')));
  world.users.remove('demo:carl');
  const { text } = await raw(world, 'anna', 'PUT /bucket?policy', { body: policyOf(deny(USERS.carl, 'GetObject')) });
  expect(text).toMatch(/MalformedPolicy.*has no user .*carl/);
  expect(await statusOf(world, 'anna', 'GET /bucket/a')).toBe(403);
});

it.each([{ Null: { 's3:prefix': 'true' } }, { StringLikeIfExists: { 's3:prefix': 'secret/*' } }])(
  'denies a listing without a prefix by %j, in both protocols',
  async (condition) => {
    const world = await s3World();
    await store(world, 'a');
    await setPolicy(world, deny('*', 'ListBucket', 'bucket', condition));
    for (const [query, status] of Object.entries({ '': 403, '?prefix=': 403, '?prefix=a': 200 })) {
      expect(await statusOf(world, 'anna', `GET /bucket${query}`), query).toBe(status);
      expect((await world.viaSwift({ method: 'GET', path: `demo/bucket${query}` })).status, query).toBe(status);
    }
  },
);
