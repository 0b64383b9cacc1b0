/** The check of a name on its way from the control process through the index process to the registry. */
import { expect, it } from 'vitest';
import { LATEST_LEVEL } from '../../../src/registry/index.ts';
import { whileVacant } from '../../../src/services/accounts/vacancy.ts';
import { newSlowCluster } from '../slow-cluster.ts';

it('changes the account of a vacant name, but not once it has a user', async () => {
  const { cluster, time, commit } = await newSlowCluster(LATEST_LEVEL);
  const files = whileVacant(cluster.nodes.get('n1')!.gateway.ask);
  async function setQuota(bytes: number) {
    await time.until(files('changeAccount', { account: 'lab', headers: {}, quota: { bytes, objects: null } }));
    return (await time.until(files('look', { account: 'lab', container: null, name: null }))).account?.quota?.bytes;
  }
  expect(await setQuota(1)).toBe(1);
  const user = { account: 'lab', name: 'admin', role: 'owner', keyHash: 'hash', changedAtMs: 1 } as const;
  commit({ type: 'addUser', user, tokenSecret: 'ab'.repeat(32) });
  expect(await setQuota(2)).toBe(1);
});
