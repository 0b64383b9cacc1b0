/** The order of scrypt runs during a burst of logins. */
import { beforeEach, expect, it, vi } from 'vitest';
import { Authentication, type UserRecord } from '../../../src/objects/auth/authentication.ts';
import { KeyChecks } from '../../../src/objects/auth/key-checks.ts';
import { hashGeneratedKey, hashKey } from '../../../src/objects/auth/keys.ts';
import { settle, stateOf, TestClock } from '../../objects/support.ts';

let checks: KeyChecks;
let started: { id: string; end: PromiseWithResolvers<boolean> }[];

beforeEach(() => {
  [checks, started] = [new KeyChecks(), []];
});

function run(account: string, key: string | number): Promise<boolean | 'busy'> {
  const check = { id: `${account}${key}`, end: Promise.withResolvers<boolean>() };
  return checks.run(account, check.id, () => {
    started.push(check);
    return check.end.promise;
  });
}

it('runs two checks at a time, and takes turns between accounts', async () => {
  const results = Promise.allSettled([
    ...[1, 2, 3, 4, 5].map((key) => run('storm', key)),
    run('calm', 1),
    run('calm', 2),
  ]);
  for (let ended = 0; ended < 7; ended++) {
    await settle();
    expect(started).toHaveLength(Math.min(7, ended + 2));
    if (ended === 0) started[ended]!.end.reject(new Error('scrypt failed'));
    else started[ended]!.end.resolve(true);
  }
  await results;
  expect(started.map(({ id }) => id)).toEqual(['storm1', 'storm2', 'storm3', 'calm1', 'storm4', 'calm2', 'storm5']);
});

it('checks the same key once for all concurrent requests', async () => {
  const results = Promise.all(Array.from({ length: 1000 }, () => run('demo', 'key')));
  await settle();
  started[0]!.end.resolve(true);
  expect([new Set(await results), started.length]).toEqual([new Set([true]), 1]);
});

it('bounds the queues, and still admits an account that has no check waiting', async () => {
  for (let key = 0; key < 258; key++) void run('first', key);
  expect(await run('first', 'more')).toBe('busy');
  for (let key = 0; key < 256; key++) void run('second', key);
  expect(await stateOf(run('calm', 1))).toBe('pending');
  expect(await run('calm', 2)).toBe('busy');
});

it('queues unknown accounts and wrong generated keys together, and a right generated key not at all', async () => {
  const hashes: Record<string, string> = { generated: hashGeneratedKey('key'), chosen: await hashKey('key') };
  const user = async (account: string, name: string) => {
    const keyHash = hashes[account];
    return keyHash === undefined
      ? null
      : { user: { account, name, role: 'owner', keyHash, changedAtMs: 0 } as UserRecord, tokenSecret: 'ab' };
  };
  const authentication = new Authentication(
    { user, hasUsers: async () => true, tokenSecret: async () => 'ab' },
    new TestClock(),
  );
  const queued = vi.spyOn(KeyChecks.prototype, 'run');
  const attempts = ['invented:key', 'other:key', 'generated:wrong', 'generated:key', 'chosen:key'].map((attempt) =>
    attempt.split(':'),
  );
  const tokens = await Promise.all(
    attempts.map(([account, key]) => authentication.authenticate(account!, 'anna', key!)),
  );
  expect(tokens.map((token) => token !== null)).toEqual([false, false, false, true, true]);
  expect(queued.mock.calls.map(([queue]) => queue)).toEqual(['', '', '', 'chosen']);
});
