/** The identity of accounts, and the record of a site restore. */
import { expect, it } from 'vitest';
import { hashOf, NOON, RegistryHarness } from '../harness.ts';

const tokenSecret = hashOf('secret');
const anna = { name: 'anna', accountId: 'first' };
const userOf = (name: string) => ({ account: 'anna', name, role: 'owner', keyHash: 'hash', changedAtMs: 1 }) as const;
const addUser = (name: string) => ({ type: 'addUser', user: userOf(name), tokenSecret }) as const;
const restoreUser = { type: 'addRestoredUsers', ...anna, users: [userOf('old')], tokenSecret, isLast: true } as const;

function atLevel5(): RegistryHarness {
  const harness = new RegistryHarness();
  harness.startNode('n1');
  harness.do({ type: 'raiseLevel', level: 5 });
  return harness;
}

it('keeps the id of an account until its name changes hands', () => {
  const harness = atLevel5();
  harness.do(addUser('a'));
  harness.refuse({ type: 'reserveAccount', ...anna, replaces: null }, 'conflict');
  harness.do({ type: 'identifyAccounts', accounts: [anna, { ...anna, accountId: 'second' }] });
  harness.do(addUser('b'));
  harness.do({ type: 'forgetAccount', ...anna, accountId: 'second' });
  for (const name of ['a', 'b']) harness.do({ type: 'removeUser', account: 'anna', name });
  expect(harness.registry.account('anna')).toEqual(anna);
  harness.do(addUser('a'));
  harness.refuse(restoreUser, 'conflict');
});

it('reserves a restored name until it has its users', () => {
  const harness = atLevel5();
  harness.do({ type: 'reserveAccount', ...anna, replaces: null });
  harness.refuse(addUser('a'), 'exists');
  harness.refuse({ type: 'reserveAccount', ...anna, accountId: 'second', replaces: 'first' }, 'conflict');
  expect([harness.do(restoreUser), harness.do(restoreUser)]).toEqual([[userOf('old')], []]);
  harness.do(addUser('a'));
  expect(harness.registry.account('anna')).toEqual(anna);
  harness.do({ type: 'recover', incarnation: 1 });
  expect(harness.registry.account('anna')).toBeNull();
});

const beginRestore = (startedAt: string, clusterId: string, scheduleIds: string[] = []) =>
  ({ type: 'beginSiteRestore', startedAt, clusterId, scheduleIds }) as const;

it('applies neither the completion nor the confirmation of an earlier restore to a later one', () => {
  const harness = atLevel5();
  harness.do(beginRestore(NOON, 'lost', ['a']));
  harness.do(beginRestore('2026-02-01T00:00:00.000Z', 'lost'));
  harness.do({ type: 'completeSiteRestore', startedAt: NOON });
  harness.refuse({ type: 'confirmSiteRestore', startedAt: NOON, adoptBackups: false }, 'conflict');
  expect(harness.registry.siteRestore).toMatchObject({ isComplete: false, isConfirmed: false, scheduleIds: ['a'] });
});

it('adopts the backups of a cluster on request, until it is restored again', () => {
  const harness = atLevel5();
  const begin = (clusterId: string) => harness.do(beginRestore(NOON, clusterId)).adoptedClusterIds;
  const confirm = (adoptBackups: boolean) =>
    harness.do({ type: 'confirmSiteRestore', startedAt: NOON, adoptBackups }).adoptedClusterIds;
  expect([begin('a'), confirm(false), confirm(true), confirm(false)]).toEqual([[], [], ['a'], ['a']]);
  expect([begin('b'), confirm(false), begin('a')]).toEqual([['a'], ['a'], []]);
});
