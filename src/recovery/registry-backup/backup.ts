/** `cluster backup`: the current registry, in the same format as the registry backup in the store. */

import type { RegistryBackupView } from '../../api/admin.ts';
import type { Clock } from '../../base/index.ts';
import type { NodeKeys } from '../../daemon/node-keys.ts';
import type { RaftNode } from '../../raft/index.ts';
import type { Registry } from '../../registry/index.ts';
import { packConcealedBackup } from './concealed-size.ts';
import { packBackup } from './full-backup.ts';
import { sealBackup } from './sealed-backup.ts';

export interface BackupOptions {
  readonly clusterId: string;
  readonly registry: Registry;
  readonly raft: Pick<RaftNode, 'status'>;
  readonly clock: Clock;
  readonly keys?: NodeKeys | undefined;
}

/** The caller must first bring `registry` up to date. */
export async function backupOf({ clusterId, registry, raft, clock, keys }: BackupOptions): Promise<RegistryBackupView> {
  const { appliedIndex: index, term } = raft.status();
  const savedAt = new Date(clock.wallMs()).toISOString();
  const origin = { clusterId, incarnation: registry.incarnation, index, term, savedAt };
  const entries = registry.entries();
  const { volumes, snapshots } = registry.indexes.totals();
  const imports = registry
    .nodes()
    .flatMap(({ name }) => registry.volumesOf(name).filter(({ importer }) => importer !== null));
  const view = { ...origin, level: registry.level, volumes: volumes + imports.length, snapshots };
  if (!keys?.sealsAt(view.level)) return { ...view, content: (await packBackup(origin, entries)).toString('base64') };
  const plain = await packConcealedBackup(origin, entries);
  const sealed = sealBackup(plain, clusterId, await keys.storeKey(), await keys.exportSlots());
  return { ...view, content: sealed.toString('base64') };
}
