/** Opens the file store for a node: volume data, plus the data that belongs to no volume. */
import { resolve } from 'node:path';
import { ArchipelagoError, type PinnedDirectory, silentLog } from '../../base/index.ts';
import type { NodeStore } from '../store.ts';
import { backupPartsIn } from './backup-parts.ts';
import { pinStore } from './pin.ts';
import { filesFor } from './reserve/files.ts';
import { Reserve } from './reserve/reserve.ts';
import { readStatusRecord, removeStatusRecord, writeStatusRecord } from './status-records.ts';
import { type FileStoreOptions, openFileStore as openVolumes } from './store.ts';
import { readIncarnation, writeIncarnation } from './superblock.ts';
import { systemFiles } from './system/file-system.ts';
import { isOnNfs, nfsFiles } from './system/nfs-files.ts';
import { completingInPlace, pinnedFiles } from './system/pinned-files.ts';

export async function openFileStore(given: FileStoreOptions): Promise<NodeStore> {
  const options = { ...given, directory: resolve(given.directory) };
  let pin: PinnedDirectory | undefined;
  try {
    pin = await pinStore(options);
    return await openPinned(options, pin);
  } catch (error) {
    await pin?.close();
    throw ArchipelagoError.from(error, `opening the store in ${options.directory}`);
  }
}

async function openPinned(options: FileStoreOptions, pin: PinnedDirectory | undefined): Promise<NodeStore> {
  const { directory, clusterId, clock, log = silentLog, sharedDirectory = false } = options;
  const reserve = options.reserve === undefined ? null : new Reserve(pin?.path ?? directory, clock, log);
  const isNfs = pin !== undefined && (await isOnNfs(pin.path));
  const system = pinnedFiles(isNfs ? nfsFiles : systemFiles, pin);
  const files = options.files ?? filesFor('log', system, reserve, sharedDirectory);
  // Garbage collection can do without the registry backup, which may be large.
  const backupFiles = options.files ?? filesFor('page', completingInPlace(system, pin), reserve, sharedDirectory);
  return Object.assign(await openVolumes(options, pin, reserve, isNfs), {
    pin,
    readStatusRecord: (node: string) => readStatusRecord(files, directory, node),
    async writeStatusRecord(node: string, record: Uint8Array) {
      // This write is the node's test of its store, so it fails with the cause instead of waiting.
      await pin?.expectInPlace();
      await writeStatusRecord(files, directory, node, record);
    },
    removeStatusRecord: (node: string) => removeStatusRecord(files, directory, node),
    incarnation: () => readIncarnation(files, directory, clusterId),
    beginIncarnation: (incarnation: number) => writeIncarnation(files, directory, clusterId, incarnation),
    backups: backupPartsIn(backupFiles, directory),
  });
}
