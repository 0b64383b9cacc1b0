/** Recovery and adoption keep named keys, and every revocation that a surviving state records. */
import { expect, it } from 'vitest';
import { reviewCredentials } from '../../../src/recovery/fates/unconfirmed.ts';
import { type Command, keysOf, type Registry } from '../../../src/registry/index.ts';
import { setUp } from '../lost-node.ts';
import { adoptionFrom, after, emptyState } from './states.ts';

const ANNA = { account: 'demo', name: 'anna' };
const REQUEST = { type: 'changeCredentials', account: 'demo', by: { name: 'anna', keyHash: 'first' } } as const;
const UNRESTRICTED = { createdAtMs: 1, isReadOnly: false, bucket: null, expiresAtMs: null };
const create = (name: string, keyHash = name): Command => ({
  ...REQUEST,
  requestId: keyHash,
  change: { kind: 'createKey', name, keyHash, ...UNRESTRICTED },
});
const revoke = (name: string): Command => ({ ...REQUEST, requestId: `-${name}`, change: { kind: 'revokeKey', name } });
const REPLACE: Command = { type: 'changeKey', ...ANNA, keyHash: 'second', changedAtMs: 2 };
const START: Command[] = [
  { type: 'addUser', user: { ...ANNA, role: 'owner', keyHash: 'first', changedAtMs: 0 }, tokenSecret: 'a'.repeat(64) },
  create('a'),
  create('b'),
];

const base = after(emptyState(), ...START);
const hashesIn = (registry: Registry) =>
  registry
    .users()
    .flatMap(keysOf)
    .map(({ keyHash }) => keyHash)
    .join(' ');

const adopted = adoptionFrom(base);

it.each<[string, lost: Command[], since: Command[], string]>([
  ['revocations on both sides', [revoke('a'), create('c')], [revoke('b')], 'first c'],
  ['a revoked default key', [revoke('default')], [revoke('a')], 'b'],
  ['a namesake', [revoke('a'), create('a', 'again')], [], 'first b again'],
  ['a lost replacement', [REPLACE], [revoke('default')], 'second'],
  ['a later replacement', [create('c'), revoke('default')], [REPLACE], 'second'],
  ['a lost removal', [{ type: 'removeUser', ...ANNA }], [revoke('default')], ''],
  ['a later removal', [create('c')], [{ type: 'removeUser', ...ANNA }], ''],
])('an adoption merges %s', async (_, lost, since, expected) => {
  expect(hashesIn(await adopted(after(base, ...since), after(base, ...lost)))).toBe(expected);
});

it('a repeated adoption revives no key', async () => {
  const newer = after(base, create('c'));
  expect(hashesIn(await adopted(after(await adopted(base, newer), revoke('c')), newer))).toBe('first a b');
});

it('an adoption without a base applies the revocations that a backup proves', async () => {
  const newer = after(base, revoke('a'), revoke('default'));
  expect(hashesIn(await adopted(after(base, create('c')), newer, 0))).toBe('b c');
});

it('an adoption without a base ends replaced keys, but not their replacement', async () => {
  const replaced = after(base, REPLACE);
  expect(hashesIn(await adopted(base, replaced, 2))).toBe('');
  expect(hashesIn(await adopted(replaced, base, 1))).toBe('second');
});

it('an adoption without a base ends the keys of a member whom only a newer backup lacks', async () => {
  const change = { kind: 'addMember', name: 'carl', keyHash: 'carl', createdAtMs: 1 } as const;
  const added = after(base, { ...REQUEST, requestId: 'add', change });
  const removed = after(added, { ...REQUEST, requestId: 'rm', change: { kind: 'removeMember', name: 'carl' } });
  expect(hashesIn(await adopted(added, removed, 2))).toBe('first a b');
  expect(hashesIn(await adopted(added, base, 0))).toBe('first a b carl');
});

it('an adoption without a base ends the keys of a removed user whom the operator had added', async () => {
  expect(hashesIn(await adopted(base, after(base, { type: 'removeUser', ...ANNA }), 2))).toBe('');
});

it('a recovery revokes the keys that a newer backup lacks, and lists all if there is none', () => {
  const { revocations, report } = reviewCredentials(base, () => [after(base, revoke('a'))]);
  expect([hashesIn(after(base, ...revocations)), report]).toEqual([
    'first b',
    { revokedKeys: [{ ...ANNA, key: 'a' }] },
  ]);
  expect(reviewCredentials(base, () => null)).toMatchObject({
    revocations: [],
    report: { unconfirmedKeys: [{ key: 'a' }, { key: 'b' }] },
  });
});

it('`gc adopt` applies and reports the keys of a backup that turns up late', async () => {
  const { run, propose, lose, adopt } = await setUp();
  for (const command of START) await propose(command);
  await lose(() => propose(revoke('a')).then(() => propose(create('c'))), 'late');
  expect((await adopt(true)).keys).toEqual([
    { ...ANNA, key: 'a', change: 'revoked' },
    { ...ANNA, key: 'c', change: 'added' },
  ]);
  expect(hashesIn(run.registry)).toBe('first b c');
});
