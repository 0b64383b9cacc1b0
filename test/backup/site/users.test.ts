/** Suspensions and single sign-on links in the backup and the restore of a site. */
import { expect, test, vi } from 'vitest';
import { restoreSite } from '../../../src/backup/site/restore.ts';
import { newAccountCluster } from '../../services/accounts/account-cluster.ts';
import { idOf, siteTarget } from './support.ts';

const ANNA = { account: 'demo', user: 'anna' };
const PERSON = { issuer: 'https://login.example.org', subject: 'x', displayName: null };

async function setUp() {
  const [lost, rebuilt] = [await newAccountCluster(), await newAccountCluster()];
  await lost.addUser('demo:anna');
  await lost.addUser('demo:carl', { member: true });
  await lost.admin.request('linkUser', { ...ANNA, body: PERSON });
  // The fixture's index cannot list its accounts.
  vi.spyOn(lost.registry, 'table').mockReturnValue(null);
  const site = siteTarget();
  vi.spyOn(site.context.target, 'isEncrypted', 'get').mockReturnValue(true);
  const request = async (name: string, input: never) =>
    name === 'whoAmI' ? { clusterId: 'c' } : rebuilt.admin.request(name as 'restoreUsers', input);
  return {
    lost,
    rebuilt,
    change: (name: 'suspendUser' | 'resumeUser' | 'unlinkUser') => lost.finish(lost.admin.request(name, ANNA)),
    async backUp(hour: number) {
      const { accounts, secrets } = await lost.admin.request('describeSite', { body: { withSecrets: true } });
      await site.run(hour, { accounts, secrets });
      return secrets!;
    },
    restore: () => restoreSite({ all: true, run: idOf(1) }, { ...site.context, client: { request } } as never),
  };
}

test('a suspended user returns suspended, from a list of its own', async () => {
  const { lost, rebuilt, change, backUp, restore } = await setUp();
  await change('suspendUser');
  expect((await backUp(1)).users).toEqual([]);
  await restore();
  expect(await rebuilt.admin.request('listUsers', {})).toEqual(await lost.admin.request('listUsers', {}));
  expect(rebuilt.registry.user('demo', 'anna')!.keyHash).toBe(lost.registry.user('demo', 'anna')!.keyHash);
});

test.each([
  [['suspendUser'], { isSuspended: true, isLinked: true }],
  [['suspendUser', 'resumeUser'], { isSuspended: false, isLinked: true }],
  [['unlinkUser'], { isSuspended: false, isLinked: false }],
] as const)('the restore of an earlier run keeps the effect of %j', async (changes, expected) => {
  const { rebuilt, change, backUp, restore } = await setUp();
  await backUp(1);
  for (const [place, name] of changes.entries()) await change(name).then(() => backUp(place + 2));
  await restore();
  const user = await rebuilt.admin.request('getUser', ANNA);
  expect({ isSuspended: 'suspendedAt' in user, isLinked: 'sso' in user }).toEqual(expected);
});

test('a person who has another user by now keeps it, and the restore reports that', async () => {
  const { rebuilt, backUp, restore } = await setUp();
  await backUp(1);
  await rebuilt.addUser('other:bob');
  await rebuilt.admin.request('linkUser', { account: 'other', user: 'bob', body: PERSON });
  expect((await restore()).settings.find(({ name }) => name === 'demo:anna')!.problem).toContain('other:bob');
  expect(rebuilt.registry.users().filter(({ sso }) => sso)).toMatchObject([{ name: 'bob' }]);
});

test('an earlier run restores the latest address and hidden shares', async () => {
  const { lost, rebuilt, backUp, restore } = await setUp();
  const anna = { account: 'demo', name: 'anna' };
  const linkId = lost.registry.user('demo', 'anna')!.sso!.id;
  await lost.access.propose({ type: 'hideShare', ...anna, shareId: 'a'.repeat(16), isHidden: true });
  for (const hour of [1, 2]) {
    const profile = { name: 'Anna', address: `anna${hour}@example.org`, changedAtMs: hour };
    await lost.access.propose({ type: 'recordProfile', ...anna, linkId, profile });
    await backUp(hour);
  }
  await restore();
  const { sso, hiddenShares } = rebuilt.registry.user('demo', 'anna')!;
  expect([sso!.profile?.address, hiddenShares]).toEqual(['anna2@example.org', ['a'.repeat(16)]]);
});
