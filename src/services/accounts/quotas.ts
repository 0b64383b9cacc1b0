/** The handlers for account quotas, which are stored in the object index. */
import type { QuotaView } from '../../api/admin.ts';
import type { AdminHandlers } from '../../api/handlers.ts';
import { ArchipelagoError } from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import { type AccountRecord, type IndexCaller, quotaStatus } from '../../objects/control-process.ts';
import { recordChange } from './changes.ts';

export function quotaHandlers(cluster: ClusterAccess, files: IndexCaller) {
  async function getQuota({ account }: { account: string }): Promise<QuotaView> {
    const { registry } = cluster;
    await cluster.barrier();
    let record: AccountRecord | null = null;
    // A request would create the index.
    if (registry.table() !== null) record = (await files('look', { account, container: null, name: null })).account;
    if (!record?.containers && !record?.quota && !registry.hasUsers(account))
      throw new ArchipelagoError('not-found', `there is no account '${account}'`, {
        hint: 'list them with `archipelago account ls`',
      });
    return { account, ...quotaStatus(record) };
  }

  return {
    getQuota,
    async setQuota({ account, body: { bytes, objects } }) {
      await getQuota({ account });
      const quota = { ...(bytes !== undefined && { bytes }), ...(objects !== undefined && { objects }) };
      await files('changeAccount', { account, headers: {}, quota });
      await recordChange(cluster, account, 'quotaChanged');
      return getQuota({ account });
    },
  } satisfies Partial<AdminHandlers>;
}
