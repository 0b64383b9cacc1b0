/** Opens the file store for a node: volume data, plus the data that belongs to no volume. */
import { ArchipelagoError, silentLog } from '../../base/index.ts';
import type { NodeStore } from '../store.ts';
import { backupPartsIn } from './backup-parts.ts';
import { filesFor } from './reserve/files.ts';
import { Reserve } from './reserve/reserve.ts';
import { readStatusRecord, writeStatusRecord } from './status-records.ts';
import { type FileStoreOptions, openFileStore as openVolumes } from './store.ts';
import { readIncarnation, writeIncarnation } from './superblock.ts';
import { systemFiles } from './system/file-system.ts';
import { isOnNfs, nfsFiles } from './system/nfs-files.ts';

export async function openFileStore(options: FileStoreOptions): Promise<NodeStore> {
  const { directory, clusterId, clock, log = silentLog, sharedDirectory = false } = options;
  const reserve = options.reserve === undefined ? null : new Reserve(directory, clock, log);
  const isNfs = await isOnNfs(directory).catch((error: unknown) => {
    throw ArchipelagoError.from(error, `opening the store in ${directory}`);
  });
  const system = isNfs ? nfsFiles : systemFiles;
  const files = options.files ?? filesFor('log', system, reserve, sharedDirectory);
  // Garbage collection can do without the registry backup, which may be large.
  const backupFiles = options.files ?? filesFor('page', system, reserve, sharedDirectory);
  return Object.assign(await openVolumes(options, reserve, isNfs), {
    readStatusRecord: (node: string) => readStatusRecord(files, directory, node),
    writeStatusRecord: (node: string, record: Uint8Array) => writeStatusRecord(files, directory, node, record),
    incarnation: () => readIncarnation(files, directory, clusterId),
    beginIncarnation: (incarnation: number) => writeIncarnation(files, directory, clusterId, incarnation),
    backups: backupPartsIn(backupFiles, directory),
  });
}
