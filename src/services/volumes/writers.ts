/** The handlers for the setting that allows many writers. */
import type { ClientView } from '../../api/admin.ts';
import type { AdminHandlers } from '../../api/handlers.ts';
import type { WritersView } from '../../api/volumes/writers.ts';
import { ArchipelagoError, FEATURES, levelTooLow, plural, supports } from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import type { VolumeRecord } from '../../registry/index.ts';
import { proposeChange } from './changing.ts';
import { describeClients } from './clients.ts';
import { viewVolume } from './lists.ts';

export function writerHandlers(cluster: ClusterAccess) {
  return {
    async volumeWriters({ name }) {
      const record = await cluster.find(name);
      if (record.kind !== 'volume')
        throw new ArchipelagoError('read-only', `'${record.name}' is not a volume`, {
          hint: 'only volumes have writers',
        });
      return viewWriters(cluster, record, []);
    },
    async setVolumeWriters({ name, body }, { signal }) {
      const first = await cluster.find(name);
      const manyWriters = body.writers === 'many';
      requireWriterSetting(cluster.registry.level, manyWriters);
      const record = await proposeChange(cluster, { volume: name, first, signal }, ({ id }) => ({
        type: 'setWriters',
        id,
        manyWriters,
      }));
      // The caller starts its second writer next, and a refusal by an owner with the old setting would be final.
      await cluster.settle();
      const { attached } = await describeClients(cluster, record);
      return viewWriters(cluster, record, clientWarnings(first, record, attached));
    },
  } satisfies Partial<AdminHandlers>;
}

/** Must follow a read barrier. */
export function requireWriterSetting(level: number, manyWriters: boolean): void {
  if (supports(level, 'oneWriter')) return;
  const error = levelTooLow(level, FEATURES.oneWriter, 'the setting of writers');
  if (!manyWriters) throw error;
  throw new ArchipelagoError(error.code, error.message, {
    hint:
      'until then every volume allows many writers; to keep that for one, finish the upgrade with ' +
      '`archipelago cluster upgrade --finish --many-writers VOLUME`',
  });
}

async function viewWriters(cluster: ClusterAccess, record: VolumeRecord, warnings: string[]): Promise<WritersView> {
  const exemption = record.manyWriters ? null : exemptionOf(cluster.registry.level, record);
  return {
    ...(await viewVolume(cluster, record)),
    writers: record.manyWriters ? 'many' : 'one',
    enforced: !record.manyWriters && exemption === null,
    warnings: exemption === null ? warnings : [`a second writer is not refused ${exemption}`],
  };
}

function exemptionOf(level: number, { hold }: VolumeRecord): string | null {
  if (!supports(level, 'oneWriter')) return `until the cluster has feature level ${FEATURES.oneWriter}`;
  return hold?.mode === 'shared' ? 'while the volume has a shared open' : null;
}

function clientWarnings(before: VolumeRecord, after: VolumeRecord, attached: readonly ClientView[]): string[] {
  const refused = countClients(attached.filter(({ standing }) => standing === 'refused'));
  if (after.manyWriters)
    return refused === 0 ? [] : [`${plural(refused, 'refused client')} must be restarted in order to write`];
  const writable = countClients(attached.filter(({ standing, readOnly }) => standing !== 'refused' && !readOnly));
  return before.manyWriters && writable > 1
    ? [`${writable} clients are attached for writing; only one of them can continue, and the others get errors`]
    : [];
}

/** The connections of one process are one client. */
function countClients(connections: readonly ClientView[]): number {
  return new Set(connections.map(({ node, pid, address }) => `${node} ${pid ?? address}`)).size;
}
