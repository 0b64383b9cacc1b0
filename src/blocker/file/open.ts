/** Opens the file store for a node: volume data, plus the data that belongs to no volume. */
import { silentLog } from '../../base/index.ts';
import type { NodeStore } from '../store.ts';
import { backupPartsIn } from './backup-parts.ts';
import { systemFiles } from './file-system.ts';
import { Reserve } from './reserve.ts';
import { usingReserve } from './reserve-files.ts';
import { readStatusRecord, writeStatusRecord } from './status-records.ts';
import { type FileStoreOptions, openFileStore as openVolumes } from './store.ts';
import { readIncarnation, writeIncarnation } from './superblock.ts';

export async function openFileStore(options: FileStoreOptions): Promise<NodeStore> {
  const { directory, clusterId, clock, log = silentLog } = options;
  const reserve = options.reserve === undefined ? null : new Reserve(directory, clock, log);
  const files = options.files ?? usingReserve(systemFiles, () => reserve?.release('log') === true);
  // Garbage collection can do without the registry backup, which may be large.
  const backupFiles = options.files ?? usingReserve(systemFiles, () => reserve?.release('page') === true);
  return Object.assign(await openVolumes(options, reserve), {
    readStatusRecord: (node: string) => readStatusRecord(files, directory, node),
    writeStatusRecord: (node: string, record: Uint8Array) => writeStatusRecord(files, directory, node, record),
    incarnation: () => readIncarnation(files, directory, clusterId),
    beginIncarnation: (incarnation: number) => writeIncarnation(files, directory, clusterId, incarnation),
    backups: backupPartsIn(backupFiles, directory),
  });
}
