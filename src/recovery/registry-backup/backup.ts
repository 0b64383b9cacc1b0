/** `cluster backup`: the current registry, in the same format as the registry backup in the store. */

import type { RegistryBackupView } from '../../api/admin.ts';
import type { Clock } from '../../base/index.ts';
import type { RaftNode } from '../../raft/index.ts';
import type { Registry } from '../../registry/index.ts';
import { packBackup } from './full-backup.ts';

export interface BackupOptions {
  readonly clusterId: string;
  readonly registry: Registry;
  readonly raft: Pick<RaftNode, 'status'>;
  readonly clock: Clock;
}

/** The caller must first bring `registry` up to date. */
export async function backupOf({ clusterId, registry, raft, clock }: BackupOptions): Promise<RegistryBackupView> {
  const { appliedIndex: index, term } = raft.status();
  const savedAt = new Date(clock.wallMs()).toISOString();
  const origin = { clusterId, incarnation: registry.incarnation, index, term, savedAt };
  const entries = registry.entries();
  const { volumes, snapshots } = registry.indexes.totals();
  const imports = registry
    .nodes()
    .flatMap(({ name }) => registry.volumesOf(name).filter(({ importer }) => importer !== null));
  const view = { ...origin, level: registry.level, volumes: volumes + imports.length, snapshots };
  return { ...view, content: (await packBackup(origin, entries)).toString('base64') };
}
