/** Pins a store's directory, after checking that it is the one that the node uses. */
import { closeSync, fstatSync } from 'node:fs';
import {
  type DirectoryIdentity,
  displacedError,
  hasSameInodes,
  isSystemError,
  missingText,
  type Pin,
  PinnedDirectory,
  type PinOptions,
  replacedText,
} from '../../base/index.ts';
import type { StoreKeys } from '../encryption/store-keys.ts';
import type { UserKey } from '../encryption/unlock.ts';
import { BLOCKS } from './layout.ts';
import { usingReserve } from './reserve/files.ts';
import { releasePiece } from './reserve/pieces.ts';
import { checkFileStore, createStoreDirectory, prepareDirectory, unlockFileStore } from './superblock.ts';
import { type FileSystem, systemFiles } from './system/file-system.ts';
import { isOnNfs, nfsFiles } from './system/nfs-files.ts';
import { pinnedFiles } from './system/pinned-files.ts';

export interface StorePlace extends Pick<PinOptions, 'clock' | 'log' | 'onRemounted'> {
  /** Created if it is missing, unless `mustExist` or `identity` is set. */
  readonly directory: string;
  /** A directory that holds the store of another cluster is refused. */
  readonly clusterId: string;
  /**
   * True if several hosts use the directory (see `shared-files.ts`), false if only processes of this host do. If unset,
   * all users are assumed to share this host's page cache, but an owner with another boot id is not assumed dead, which
   * makes the first writes after a reboot slow.
   */
  readonly sharedDirectory?: boolean;
  readonly mustExist?: boolean;
  /** With a key the store must be encrypted, and without one it must be plain. */
  readonly key?: UserKey | undefined;
  /** The directory that the running node has opened. Any other is refused with `unavailable`. */
  readonly identity?: DirectoryIdentity | undefined;
  /** Also accepts that directory on a new mount. */
  readonly followsRemount?: boolean;
  /** An override for tests. */
  readonly files?: FileSystem;
}

export interface PinnedStore {
  readonly pin: PinnedDirectory | undefined;
  readonly keys: StoreKeys | undefined;
}

/** With `files`, it only prepares the directory: that may be on a simulated disk, which cannot be pinned. */
export async function pinStore(place: StorePlace): Promise<PinnedStore> {
  const { directory, clusterId, identity, mustExist, key } = place;
  if (place.files !== undefined) {
    await createStoreDirectory(place.files, directory);
    return { pin: undefined, keys: await prepareDirectory(place.files, directory, clusterId, key) };
  }
  const options = { ...place, landmark: BLOCKS, isRemote: place.sharedDirectory === true };
  if (identity !== undefined) return pinAgain(place, options, identity);
  if (mustExist) await checkFileStore(directory, clusterId);
  else await createStoreDirectory(systemFiles, directory);
  let keys: StoreKeys | undefined;
  const pin = await PinnedDirectory.open(directory, options, async (opened) => {
    const files = await filesOf(opened);
    // The mount may have gone since the first check.
    if (mustExist) await checkFileStore(directory, clusterId, files);
    keys = await prepareDirectory(files, directory, clusterId, key);
  });
  return { pin, keys };
}

async function filesOf(pin: Pin): Promise<FileSystem> {
  const system = (await isOnNfs(pin.path)) ? nfsFiles : systemFiles;
  return usingReserve(pinnedFiles(system, pin), () => releasePiece(pin.path, 0));
}

/** Creates nothing. */
async function pinAgain(place: StorePlace, options: PinOptions, known: DirectoryIdentity): Promise<PinnedStore> {
  const { directory, clusterId, followsRemount, key } = place;
  const pin = await PinnedDirectory.open(directory, options).catch((error: unknown) => {
    throw isSystemError(error, 'ENOENT', 'ENOTDIR') ? displacedError(missingText(directory)) : error;
  });
  try {
    const found = pin.identity;
    // Some file systems renumber the landmark while no process has it open.
    const isSame =
      found.device === known.device ? found.inode === known.inode : followsRemount && hasSameInodes(found, known);
    if (!isSame) throw displacedError(replacedText(directory));
    return { pin, keys: await unlockFileStore(directory, clusterId, key, await filesOf(pin)) };
  } catch (error) {
    await pin.close();
    throw error;
  }
}

/** Closes a descriptor of another file system, such as the empty mount point's. It would sync the wrong one. */
export function keepIfOnStore(fd: number | undefined, { identity }: PinnedDirectory): number | undefined {
  if (fd === undefined || String(fstatSync(fd, { bigint: true }).dev) === identity.device) return fd;
  closeSync(fd);
  return undefined;
}
