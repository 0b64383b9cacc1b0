/** Commands for the object gateway's users, and their errors. */
import { expect, it } from 'vitest';
import { hashOf, Story } from './story.ts';

const anna = { account: 'demo', name: 'anna', role: 'owner', keyHash: 'hash-1', changedAtMs: 1000 } as const;
const adding = (fields: object = {}, secret = 'first') =>
  ({ type: 'addUser', user: { ...anna, ...fields }, tokenSecret: hashOf(secret) }) as const;

function atLevel3(): Story {
  const story = new Story();
  story.startNode('a');
  story.do({ type: 'raiseLevel', level: 3 });
  return story;
}

it('adds users and keeps the token secret from the first one', () => {
  const story = atLevel3();
  expect(story.registry.tokenSecret).toBeNull();
  expect(story.do(adding())).toEqual(anna);
  story.do(adding({ account: 'Demo', name: 'zoe', role: 'operator' }, 'second'));
  story.do(adding({ name: 'Bob' }));
  expect(story.registry.users().map(({ account, name }) => `${account}:${name}`)).toEqual([
    'Demo:zoe',
    'demo:Bob',
    'demo:anna',
  ]);
  expect(story.registry.tokenSecret).toBe(hashOf('first'));
  expect(story.events.at(-1)).toEqual({ kind: 'users' });
  const again = story.reload();
  expect(again.users()).toEqual(story.registry.users());
  expect(again.tokenSecret).toBe(hashOf('first'));
});

it('changes a key and removes a user', () => {
  const story = atLevel3();
  story.do(adding());
  story.do({ type: 'changeKey', account: 'demo', name: 'anna', keyHash: 'hash-2', changedAtMs: 2000 });
  expect(story.registry.user('demo', 'anna')).toEqual({ ...anna, keyHash: 'hash-2', changedAtMs: 2000 });
  story.do({ type: 'removeUser', account: 'demo', name: 'anna' });
  expect(story.registry.user('demo', 'anna')).toBeNull();
  expect([...story.stored.keys()].filter((key) => key.startsWith('u'))).toEqual([]);
  expect(story.registry.tokenSecret, 'tokens of others go on').toBe(hashOf('first'));
});

it('refuses duplicate users, unknown users and invalid names', () => {
  const story = atLevel3();
  story.do(adding());
  story.refuse(adding({ keyHash: 'other' }), 'exists', /user "anna" in account "demo"/);
  story.refuse({ type: 'removeUser', account: 'demo', name: 'bob' }, 'not-found', /user "bob"/);
  story.refuse(
    { type: 'changeKey', account: 'other', name: 'anna', keyHash: 'k', changedAtMs: 1 },
    'not-found',
    /account "other"/,
  );
  for (const account of ['', 'a:b', 'a/b', 'é', '-a', 'a'.repeat(65)])
    story.refuse(adding({ account }), 'invalid-argument', /no name for an account/);
  story.refuse(adding({ name: 'a b' }), 'invalid-argument', /no name for a user/);
  story.refuse(adding({ name: 'bob', keyHash: '' }), 'invalid-argument', /hash of the key/);
  story.refuse({ ...adding({ name: 'bob' }), tokenSecret: 'short' }, 'invalid-argument', /secret/);
});

it('rotates the token signing secret from level 4 on, if there is one', () => {
  const story = atLevel3();
  const rotation = { type: 'rotateSecret', tokenSecret: hashOf('rotated') } as const;
  story.refuse(rotation, 'conflict', /needs feature level 4/);
  story.do({ type: 'raiseLevel', level: 4 });
  expect(story.do(rotation)).toEqual({ rotated: false });
  expect(story.registry.tokenSecret).toBeNull();
  story.do(adding());
  story.refuse({ ...rotation, tokenSecret: 'short' }, 'invalid-argument', /secret/);
  expect(story.do(rotation)).toEqual({ rotated: true });
  expect(story.registry.tokenSecret).toBe(hashOf('rotated'));
  expect(story.registry.user('demo', 'anna')).toEqual(anna);
});

it('needs level 3', () => {
  const story = new Story();
  story.startNode('a');
  story.refuse(adding(), 'conflict', /needs feature level 3/);
});
