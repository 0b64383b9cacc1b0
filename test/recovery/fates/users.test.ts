/** Recovery and adoption keep every suspension and removal of a link that a surviving state records. */
import { expect, it } from 'vitest';
import { reviewCredentials } from '../../../src/recovery/fates/unconfirmed.ts';
import { type Command, isSuspended, type Registry } from '../../../src/registry/index.ts';
import { setUp } from '../lost-node.ts';
import { adoptionFrom, after, emptyState } from './states.ts';

const account = 'demo';
const tokenSecret = 'a'.repeat(64);
const linkOf = (subject: string, id = subject) => ({ id, issuer: 'i', subject, displayName: null, linkedAtMs: 1 });
const add = (name: string, role: 'owner' | 'member' = 'owner'): Command => ({
  type: 'addUser',
  user: { account, name, role, keyHash: name, changedAtMs: 0 },
  tokenSecret,
});
const remove = (name: string): Command => ({ type: 'removeUser', account, name });
const link = (name: string, subject: string, id?: string): Command => ({
  type: 'linkUser',
  account,
  name,
  link: linkOf(subject, id),
});
const unlink = (name: string, linkId: string): Command => ({ type: 'unlinkUser', account, name, linkId });
const suspend = (name: string, atMs = 10): Command => ({ type: 'suspendUser', account, name, atMs });
const resume = (name: string): Command => ({ type: 'resumeUser', account, name, atMs: 20, suspendedAtMs: 10 });
const ENROLL: Command = { type: 'enrollUser', account: 'u-1', name: 'new', link: linkOf('y'), tokenSecret };
const REKEY: Command = { type: 'changeKey', account, name: 'ben', keyHash: 'k', changedAtMs: 5 };
const START = [add('anna'), link('anna', 'x'), add('ben'), suspend('ben')];

const base = after(emptyState(), ...START);
const adopted = adoptionFrom(base);
/** Each user as NAME, with =SUBJECT if linked, and ! if suspended. */
const usersIn = (registry: Registry) =>
  registry
    .users()
    .map((user) => `${user.name}${user.sso ? `=${user.sso.subject}` : ''}${isSuspended(user) ? '!' : ''}`)
    .join(' ');

it.each<[string, lost: Command[], since: Command[], string]>([
  ['a suspension and a resumption', [suspend('anna'), resume('ben')], [], 'anna=x! ben'],
  ['a suspension that was repeated on a slow clock', [resume('ben')], [suspend('ben', 1)], 'anna=x ben!'],
  ['a later resumption', [], [resume('ben')], 'anna=x ben'],
  ['a new, suspended user', [add('carl'), suspend('carl')], [], 'anna=x ben! carl!'],
  [
    'a new role of a user who is suspended now',
    [remove('anna'), add('anna', 'member')],
    [suspend('anna')],
    'anna! ben!',
  ],
  ['a link that has moved', [unlink('anna', 'x'), link('ben', 'x', 'moved')], [], 'anna ben=x!'],
  ['a namesake', [remove('anna'), add('anna')], [], 'anna ben!'],
  ['a later removal of a link', [], [unlink('anna', 'x')], 'anna ben!'],
  ['a link of a user who has a new key now', [link('ben', 'y')], [REKEY], 'anna=x ben!'],
  ['a first sign-in', [ENROLL], [], 'anna=x ben! new=y'],
  ['a first sign-in of a person who is linked now', [ENROLL], [link('ben', 'y', 'later')], 'anna=x ben=y! new'],
])('an adoption merges %s', async (_, lost, since, expected) => {
  expect(usersIn(await adopted(after(base, ...since), after(base, ...lost)))).toBe(expected);
});

it('neither a repeated adoption nor a late command undoes a later change', async () => {
  const lost = [link('ben', 'y'), resume('ben')];
  const newer = after(base, ...lost);
  const current = after(await adopted(base, newer), unlink('ben', 'y'), suspend('ben'));
  expect([await adopted(current, newer), after(current, ...lost)].map(usersIn)).toEqual(['anna=x ben!', 'anna=x ben!']);
});

it('a recovery, and an adoption without a base, only take access away', async () => {
  const newer = after(base, unlink('anna', 'x'), suspend('anna'), resume('ben'), link('ben', 'y'));
  const { revocations, report } = reviewCredentials(base, () => [newer]);
  expect([after(base, ...revocations), await adopted(base, newer, 0)].map(usersIn)).toEqual([
    'anna! ben!',
    'anna! ben!',
  ]);
  expect(report.revokedKeys).toEqual([{ account, name: 'anna', key: '@sso' }]);
  expect(reviewCredentials(base, () => null).report.unconfirmedSignOns).toEqual([{ account, name: 'anna' }]);
});

it.each<[string, Command[]]>([
  ['removed', [remove('anna')]],
  ['suspended and then removed', [suspend('anna'), remove('anna')]],
  ['replaced by a namesake', [remove('anna'), add('anna')]],
])('an adoption without a base ends the single sign-on of a user who was %s', async (_, lost) => {
  expect(usersIn(await adopted(base, after(base, ...lost), 1))).toBe('anna ben!');
});

it('an adoption without a base keeps a link that is newer than the backup', async () => {
  expect(usersIn(await adopted(after(base, link('ben', 'y')), base, 0))).toBe('anna=x ben=y!');
});

it('`gc adopt` applies and reports the changes of a backup that turns up late', async () => {
  const { run, propose, lose, adopt } = await setUp();
  for (const command of START) await propose(command);
  await lose(() => propose(suspend('anna')).then(() => propose(ENROLL)), 'late');
  expect((await adopt(true)).users!.map(({ name, change }) => `${name} ${change}`)).toEqual([
    'anna suspended',
    'new added',
    'new linked',
  ]);
  expect(usersIn(run.registry)).toBe('anna=x! ben! new=y');
});
