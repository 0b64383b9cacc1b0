/** The handlers for the grants of NBD clients. The data processes enforce the grants. */

import type { AdminHandlers } from '../../api/handlers.ts';
import type { GrantView } from '../../api/volumes/access.ts';
import { ArchipelagoError } from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import { NOT_BACKED_UP, type RevocationOptions, saveBackup } from '../../cluster/revocations.ts';
import type { VolumeRecord } from '../../registry/index.ts';
import { proposeChange } from '../volumes/changing.ts';
import { endOwnership } from '../volumes/ending-ownership.ts';

const CONFIRM_TIMEOUT_MS = 3000;

export function accessHandlers(cluster: ClusterAccess, options: RevocationOptions) {
  const { registry } = cluster;
  return {
    async listAccess({ name }) {
      const record = await cluster.find(name);
      const volume = record.kind === 'snapshot' && record.originId !== null ? registry.byId(record.originId) : null;
      return [...grantsOf(record), ...(volume ? grantsOf(volume).filter(({ snapshots }) => snapshots) : [])];
    },
    async grantAccess({ name, body: grant }, { signal }) {
      const before = await cluster.find(name);
      const request = { volume: `id:${before.id}`, first: before, signal };
      let isReplacement = false;
      const record = await proposeChange(cluster, request, (current) => {
        isReplacement ||= grantOf(current, grant.client) !== undefined;
        return { type: 'grantAccess', id: current.id, grant };
      });
      const warnings = isReplacement ? await confirmChange(cluster, options, record, grant.client) : [];
      return { ...grantOf(record, grant.client)!, warnings };
    },
    async revokeAccess({ name, client }, { signal }) {
      const record = await cluster.find(name);
      const grant = grantOf(record, client);
      // Callers take `not-found` for success. Another request may have committed the revocation, and not enforced it.
      const refuse = async (error: unknown): Promise<never> => {
        const isMissing = error instanceof ArchipelagoError && error.code === 'not-found';
        const current = registry.byId(record.id);
        if (isMissing && current !== null) await enforceGrant(cluster, current, client);
        throw error;
      };
      if (grant === undefined) {
        const message = `client '${client}' has no access grant on ${record.kind} '${record.name}'`;
        const hint = '`archipelago access ls` shows the grants, and the volume that has each';
        return refuse(new ArchipelagoError('not-found', message, { hint }));
      }
      const request = { volume: `id:${record.id}`, first: record, signal };
      const command = { type: 'revokeAccess', id: record.id, client } as const;
      const revoked = await proposeChange(cluster, request, () => command).catch(refuse);
      return { ...grant, warnings: await confirmChange(cluster, options, revoked, client) };
    },
  } satisfies Partial<AdminHandlers>;
}

/** Enforces a committed change, and waits for the registry backup. Returns a warning for each unconfirmed part. */
async function confirmChange(
  cluster: ClusterAccess,
  options: RevocationOptions,
  record: VolumeRecord,
  client: string,
): Promise<string[]> {
  const [isBackedUp, missing] = await Promise.all([
    saveBackup(cluster, options),
    enforceGrant(cluster, record, client),
  ]);
  const effect = 'until such a node returns, its open connections to snapshots keep their previous access';
  const unconfirmed = `${missing.join(', ')} did not confirm the change; ${effect}`;
  return [...(missing.length === 0 ? [] : [unconfirmed]), ...(isBackedUp ? [] : [NOT_BACKED_UP])];
}

/**
 * Resolves when no node serves the volume to `client` beyond its grant in `record`. Returns the nodes that did not
 * confirm. Even one without clients matters, because it admits them by its last grants while it has no quorum. Such a
 * node loses the volume with the ownership, and receives the next epoch only after the change.
 */
async function enforceGrant(cluster: ClusterAccess, record: VolumeRecord, client: string): Promise<string[]> {
  const missing = await cluster.settle(CONFIRM_TIMEOUT_MS);
  const mayWrite = grantOf(record, client)?.readOnly === false;
  if (missing.length > 0 && !mayWrite && !record.clean) await endOwnership(cluster, record);
  return missing;
}

function grantsOf({ id, name, access = [] }: VolumeRecord): GrantView[] {
  return access.map((grant) => ({ ...grant, volume: name, volumeId: String(id) }));
}

function grantOf(record: VolumeRecord, client: string): GrantView | undefined {
  return grantsOf(record).find((grant) => grant.client === client);
}
