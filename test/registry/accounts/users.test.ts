/** Commands for the object gateway's users, and their errors. */
import { expect, it } from 'vitest';
import { hashOf, RegistryHarness } from '../harness.ts';

const anna = { account: 'demo', name: 'anna', role: 'owner', keyHash: 'hash-1', changedAtMs: 1000 } as const;
const adding = (fields: object = {}, secret = 'first') =>
  ({ type: 'addUser', user: { ...anna, ...fields }, tokenSecret: hashOf(secret) }) as const;

function atLevel3(): RegistryHarness {
  const harness = new RegistryHarness();
  harness.startNode('a');
  harness.do({ type: 'raiseLevel', level: 3 });
  return harness;
}

it('adds users and keeps the token secret from the first one', () => {
  const harness = atLevel3();
  expect(harness.registry.tokenSecret).toBeNull();
  expect(harness.do(adding())).toEqual(anna);
  harness.do(adding({ account: 'Demo', name: 'zoe', role: 'operator' }, 'second'));
  harness.do(adding({ name: 'Bob' }));
  expect(harness.registry.users().map(({ account, name }) => `${account}:${name}`)).toEqual([
    'Demo:zoe',
    'demo:Bob',
    'demo:anna',
  ]);
  expect(harness.registry.tokenSecret).toBe(hashOf('first'));
  expect(harness.events.at(-1)).toMatchObject({ kind: 'users' });
  const again = harness.reload();
  expect(again.users()).toEqual(harness.registry.users());
  expect(again.tokenSecret).toBe(hashOf('first'));
});

it('changes a key and removes a user', () => {
  const harness = atLevel3();
  harness.do(adding());
  harness.do({ type: 'changeKey', account: 'demo', name: 'anna', keyHash: 'hash-2', changedAtMs: 2000 });
  expect(harness.registry.user('demo', 'anna')).toEqual({ ...anna, keyHash: 'hash-2', changedAtMs: 2000 });
  harness.do({ type: 'removeUser', account: 'demo', name: 'anna' });
  expect(harness.registry.user('demo', 'anna')).toBeNull();
  expect([...harness.stored.keys()].filter((key) => key.startsWith('u'))).toEqual([]);
  expect(harness.registry.tokenSecret, 'other tokens stay valid').toBe(hashOf('first'));
});

it('refuses duplicate users, unknown users and invalid names', () => {
  const harness = atLevel3();
  harness.do(adding());
  harness.refuse(adding({ keyHash: 'other' }), 'exists', /user "anna" in account "demo"/);
  harness.refuse({ type: 'removeUser', account: 'demo', name: 'bob' }, 'not-found', /user "bob"/);
  harness.refuse(
    { type: 'changeKey', account: 'other', name: 'anna', keyHash: 'k', changedAtMs: 1 },
    'not-found',
    /account "other"/,
  );
  for (const account of ['', 'a:b', 'a/b', 'é', '-a', 'a'.repeat(65)])
    harness.refuse(adding({ account }), 'invalid-argument', /no name for an account/);
  harness.refuse(adding({ name: 'a b' }), 'invalid-argument', /no name for a user/);
  harness.refuse(adding({ name: 'bob', keyHash: '' }), 'invalid-argument', /hash of the key/);
  harness.refuse({ ...adding({ name: 'bob' }), tokenSecret: 'short' }, 'invalid-argument', /secret/);
});

it('rotates the token signing secret from level 4 on, if there is one', () => {
  const harness = atLevel3();
  const rotation = { type: 'rotateSecret', tokenSecret: hashOf('rotated') } as const;
  harness.refuse(rotation, 'conflict', /needs feature level 4/);
  harness.do({ type: 'raiseLevel', level: 4 });
  expect(harness.do(rotation)).toEqual({ rotated: false });
  expect(harness.registry.tokenSecret).toBeNull();
  harness.do(adding());
  harness.refuse({ ...rotation, tokenSecret: 'short' }, 'invalid-argument', /secret/);
  expect(harness.do(rotation)).toEqual({ rotated: true });
  expect(harness.registry.tokenSecret).toBe(hashOf('rotated'));
  expect(harness.registry.user('demo', 'anna')).toEqual(anna);
});

it('keeps the first S3 secret until it is replaced, from level 4 on', () => {
  const harness = atLevel3();
  const setting = (name: string, replace: boolean) => ({ type: 'setS3Secret', secret: hashOf(name), replace }) as const;
  harness.refuse(setting('first', false), 'conflict', /needs feature level 4/);
  harness.do({ type: 'raiseLevel', level: 4 });
  harness.refuse({ ...setting('first', false), secret: 'short' }, 'invalid-argument', /secret/);
  for (const name of ['first', 'second'])
    expect(harness.do(setting(name, false))).toEqual({ secret: hashOf('first'), rotated: false });
  expect(harness.do(setting('third', true))).toEqual({ secret: hashOf('third'), rotated: true });
  expect([harness.registry.s3Secret, harness.registry.tokenSecret]).toEqual([hashOf('third'), null]);
});

it('needs level 3', () => {
  const harness = new RegistryHarness();
  harness.startNode('a');
  harness.refuse(adding(), 'conflict', /needs feature level 3/);
});
