/** Opens the file store for a node: volume data, plus the data that belongs to no volume. */
import { resolve } from 'node:path';
import { ArchipelagoError, silentLog } from '../../base/index.ts';
import { withEncryption } from '../encryption/with-encryption.ts';
import type { NodeStore } from '../store.ts';
import { backupPartsIn } from './backup-parts.ts';
import { type PinnedStore, pinStore } from './pin.ts';
import { filesFor } from './reserve/files.ts';
import { Reserve } from './reserve/reserve.ts';
import { readStatusRecord, removeStatusRecord, writeStatusRecord } from './status-records.ts';
import { type FileStoreOptions, openFileStore as openVolumes } from './store.ts';
import { loadSuperblock, replaceSuperblock } from './superblock.ts';
import { systemFiles } from './system/file-system.ts';
import { isOnNfs, nfsFiles } from './system/nfs-files.ts';
import { completingInPlace, pinnedFiles } from './system/pinned-files.ts';

export async function openFileStore(given: FileStoreOptions): Promise<NodeStore> {
  const options = { ...given, directory: resolve(given.directory) };
  let pinned: PinnedStore | undefined;
  try {
    pinned = await pinStore(options);
    return withEncryption(await openPinned(options, pinned), pinned.keys);
  } catch (error) {
    await pinned?.pin?.close();
    throw ArchipelagoError.from(error, `opening the store in ${options.directory}`);
  }
}

async function openPinned(options: FileStoreOptions, { pin, keys }: PinnedStore): Promise<NodeStore> {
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
    incarnation: async () => (await loadSuperblock(files, directory, clusterId)).incarnation,
    beginIncarnation: (incarnation: number) =>
      replaceSuperblock(files, directory, { clusterId, incarnation, keyId: keys?.master.id }),
    backups: backupPartsIn(backupFiles, directory),
  });
}
