/** The users of one account can exceed both an admin request and a registry command. */
import { expect, test, vi } from 'vitest';
import { MAX_SITE_BATCH } from '../../../src/api/backups/site-state.ts';
import { restoreSite } from '../../../src/backup/site/restore.ts';
import { hashGeneratedKey } from '../../../src/objects/auth/keys.ts';
import { LATEST_LEVEL } from '../../../src/registry/index.ts';
import { newSlowCluster } from '../../services/slow-cluster.ts';
import { siteTarget } from './support.ts';

test('all users return, and only the last batch opens their account', async () => {
  const { api, commit, registry, sent } = await newSlowCluster(LATEST_LEVEL);
  const account = { name: 'demo', accountId: 'a'.repeat(16) };
  const user = { account: 'demo', role: 'member', keyHash: hashGeneratedKey('key'), changedAtMs: 0 } as const;
  const users = Array.from({ length: MAX_SITE_BATCH + 1 }, (_, at) => ({ ...user, name: `u${at}`, s3SecretKey: null }));
  const site = siteTarget();
  // Only the catalog of an encrypted target has users.
  vi.spyOn(site.context.target, 'isEncrypted', 'get').mockReturnValue(true);
  await site.run(1, { accounts: [account], secrets: { users, tokens: [], tokenSecret: null } });
  commit({ type: 'reserveAccount', ...account, replaces: null });
  const reserved: boolean[] = [];
  const request = async (name: string, input: never) => {
    if (name === 'whoAmI') return { clusterId: 'c' };
    const result = await api(name as 'restoreUsers', input);
    if (name === 'restoreUsers') reserved.push(registry.account('demo')?.reserved === true);
    return result;
  };
  await restoreSite({ account: 'demo', withAccess: true }, { ...site.context, client: { request } } as never);
  expect(users.filter(({ name }) => !registry.user('demo', name))).toEqual([]);
  expect(reserved).toEqual([true, false]);
  expect(sent.filter((message) => message === 'propose addRestoredUsers').length).toBeGreaterThan(2);
});
