/** The handlers for the grants of NBD clients. The data processes enforce the grants. */
import type { GrantView } from '../../api/access.ts';
import type { AdminHandlers } from '../../api/handlers.ts';
import { ArchipelagoError, requireFeature } from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import { NOT_BACKED_UP, type RevocationOptions, saveBackup } from '../../cluster/revocations.ts';
import type { VolumeRecord } from '../../registry/index.ts';
import { proposeChange } from '../volumes/changing.ts';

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
      requireFeature(registry.level, 'accessGrants', 'an access grant');
      const request = { volume: `id:${before.id}`, first: before, signal };
      const record = await proposeChange(cluster, request, ({ id }) => ({ type: 'grantAccess', id, grant }));
      const warnings = grantOf(before, grant.client) ? await confirmChange(cluster, options, record) : [];
      return { ...grantOf(record, grant.client)!, warnings };
    },
    async revokeAccess({ name, client }, { signal }) {
      const record = await cluster.find(name);
      const grant = grantOf(record, client);
      if (grant === undefined) {
        const message = `client '${client}' has no access grant on ${record.kind} '${record.name}'`;
        const hint = '`archipelago access ls` shows the grants, and the volume that has each';
        throw new ArchipelagoError('not-found', message, { hint });
      }
      const request = { volume: `id:${record.id}`, first: record, signal };
      await proposeChange(cluster, request, ({ id }) => ({ type: 'revokeAccess', id, client }));
      return { ...grant, warnings: await confirmChange(cluster, options, record) };
    },
  } satisfies Partial<AdminHandlers>;
}

/**
 * Waits until a change has reached the registry backup, and the nodes with clients of the volume or its snapshots.
 * Other nodes pass a read barrier before they admit a client. Returns a warning for each part that is not confirmed.
 */
async function confirmChange(
  cluster: ClusterAccess,
  options: RevocationOptions,
  { id, kind }: VolumeRecord,
): Promise<string[]> {
  const snapshotIds = kind === 'volume' ? cluster.registry.indexes.byOrigin.ids(id) : [];
  const reported = await cluster.reportedClients([id, ...snapshotIds]);
  const nodes = cluster.members().filter((node) => reported.get(node)?.length !== 0);
  const [isBackedUp, outcomes] = await Promise.all([
    saveBackup(cluster, options),
    cluster.atNodes(nodes, 'settle', () => ({}), CONFIRM_TIMEOUT_MS),
  ]);
  const missing = nodes.filter((_, place) => 'error' in outcomes[place]!).join(', ');
  const unconfirmed = `${missing} did not confirm the change; a node that is cut off applies it when it returns`;
  return [...(missing === '' ? [] : [unconfirmed]), ...(isBackedUp ? [] : [NOT_BACKED_UP])];
}

function grantsOf({ id, name, access = [] }: VolumeRecord): GrantView[] {
  return access.map((grant) => ({ ...grant, volume: name, volumeId: String(id) }));
}

function grantOf(record: VolumeRecord, client: string): GrantView | undefined {
  return grantsOf(record).find((grant) => grant.client === client);
}
