/** The admin API behind `archipelago account`. */
import { SECOND_ADMIN, type Site } from '../site.ts';
import { ADMIN, isMember } from '../steps.ts';
import type { Client } from './client.ts';

const userOf = (name: string) => ({ account: name.split(':')[0]!, user: name.split(':')[1]! });

async function remove({ cluster, logins }: Site, who: string): Promise<void> {
  await cluster.finish(cluster.admin.request('removeUser', userOf(who)));
  logins.delete(who);
}

export const operator: Client = {
  async reset(_, site) {
    const { account, user } = userOf(ADMIN);
    const { admin, finish } = site.cluster;
    await site.logInAfterReset(await finish(admin.request('resetAccount', { account, body: { user } })));
  },
  async 'remove-user'({ who }, site) {
    if (isMember(who)) return remove(site, who);
    const { admin, finish } = site.cluster;
    await finish(admin.request('purgeAccount', { account: userOf(who).account, body: { resume: false } }));
    site.logins.delete(who);
  },
  'create-user': ({ who }, site) => site.addUser(who),
  'suspend-admin': (_, { cluster }) => cluster.finish(cluster.admin.request('suspendUser', userOf(SECOND_ADMIN))),
  'remove-admin': (_, site) => remove(site, SECOND_ADMIN),
};
