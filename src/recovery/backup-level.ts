/** The feature level of a cluster whose nodes may all be down. */
import { ArchipelagoError, silentLog } from '../base/index.ts';
import type { NodeConfig } from '../daemon/config.ts';
import { openStore } from '../daemon/open-store.ts';
import { findBackups } from './registry-backup/reader.ts';
import { readCopies } from './registry-backups.ts';

/** Reads the newest registry backup in the store. It decodes no entry, so it also finds a level of a later version. */
export async function readBackupLevel(config: NodeConfig): Promise<number> {
  const store = await openStore(config, true, silentLog);
  const parts = await readCopies(store.backups).finally(() => store.close());
  const { backups, problems } = findBackups(parts, config.clusterId);
  if (problems[0] !== undefined) throw new ArchipelagoError('corrupt', problems[0]);
  if (backups[0] === undefined) throw new ArchipelagoError('not-found', 'the store has no registry backup');
  // An entry starts with the level at which it was written, and the command that raises the level writes one.
  return backups[0].entries.values().reduce((level, entry) => Math.max(level, entry[0]!), 0);
}
