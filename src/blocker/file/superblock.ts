/** The superblock file, which identifies a directory as the store of one cluster, in one format. */
import { dirname, resolve } from 'node:path';
import { ArchipelagoError, isSystemError } from '../../base/index.ts';
import { KEY_DIRECTORIES, type StoreKeys } from '../encryption/store-keys.ts';
import { createStore, type UserKey, unlockStore } from '../encryption/unlock.ts';
import { decodeSuperblock, encodeSuperblock, type Superblock } from '../superblock.ts';
import { slotFilesIn } from './key-slots.ts';
import { BLOCKS, PAGES, SUPERBLOCK, VOLUMES } from './layout.ts';
import { SYNCS } from './sync/syncfs.ts';
import { syncDirectory, writeDurably } from './system/durability.ts';
import { type FileSystem, systemFiles } from './system/file-system.ts';

const FORMAT = 'archipelago-store';
const TEMPORARY_PREFIX = 'making-';
const MKDIR_ATTEMPTS = 10;
const NOTHING = new Uint8Array();

export async function createStoreDirectory(files: FileSystem, directory: string): Promise<void> {
  const created = await files.promises.mkdir(directory, { recursive: true, mode: 0o700 });
  if (created !== undefined) await syncParents(files, resolve(directory), resolve(created));
}

/**
 * Initializes the directory as a store of `clusterId` if it is empty, and checks that it is one. Several processes may
 * do this concurrently. With a key the store must be encrypted, and without one it must be plain.
 */
export async function prepareDirectory(
  files: FileSystem,
  directory: string,
  clusterId: string,
  key?: UserKey,
): Promise<StoreKeys | undefined> {
  try {
    const slots = slotFilesIn(files, directory);
    const found = await findSuperblock(files, directory, clusterId);
    if (found === null) await refuseForeign(files, directory, key === undefined ? [] : KEY_DIRECTORIES);
    const keys = await (found === null
      ? createStore(slots, key, (keyId) => createSuperblock(files, directory, { clusterId, incarnation: 0, keyId }))
      : unlockStore(slots, key, found));
    for (const name of [BLOCKS, PAGES, VOLUMES]) await createDirectory(files, `${directory}/${name}`);
    await createDirectory(files, `${directory}/${SYNCS}`).catch((error: unknown) => {
      // A store created by 0.1.0 lacks this directory, and must open even when full. The first sync that needs it
      // creates it.
      if (ArchipelagoError.from(error, SYNCS).code !== 'no-space') throw error;
    });
    // Always sync: the process that created the directories may have died before syncing them.
    await syncDirectory(files, directory);
    return keys;
  } catch (error) {
    throw ArchipelagoError.from(error, `opening the store in ${directory}`);
  }
}

/** Retries ENOENT: on GlusterFS the parent may appear to be missing while another host creates the same directory. */
async function createDirectory(files: FileSystem, path: string): Promise<void> {
  for (let attempt = 1; ; attempt++) {
    try {
      await files.promises.mkdir(path, { recursive: true, mode: 0o700 });
      return;
    } catch (error) {
      if (!isSystemError(error, 'ENOENT') || attempt === MKDIR_ATTEMPTS) throw error;
    }
  }
}

/** Syncs the entries of a directory and of its ancestors, up to the first one that was created. */
async function syncParents(files: FileSystem, directory: string, first: string): Promise<void> {
  await syncDirectory(files, dirname(directory));
  if (directory !== first) await syncParents(files, dirname(directory), first);
}

/**
 * Checks that the directory is already the store of `clusterId`, without creating anything. Rejects with `not-found` if
 * there is no store.
 */
export async function checkFileStore(directory: string, clusterId: string, files = systemFiles): Promise<void> {
  await requireSuperblock(files, directory, clusterId);
}

/** Like `checkFileStore`, and also checks the key, or that the store needs none. */
export async function unlockFileStore(
  directory: string,
  clusterId: string,
  key: UserKey | undefined,
  files = systemFiles,
): Promise<StoreKeys | undefined> {
  return unlockStore(slotFilesIn(files, directory), key, await requireSuperblock(files, directory, clusterId));
}

async function requireSuperblock(files: FileSystem, directory: string, clusterId: string): Promise<Superblock> {
  const found = await findSuperblock(files, directory, clusterId);
  if (found !== null) return found;
  throw new ArchipelagoError('not-found', `there is no store in ${directory}`, {
    hint: 'mount it there first, or specify its location',
  });
}

/** Returns the id of the cluster whose store the directory is, or null if it has no superblock. */
export async function clusterOfFileStore(directory: string): Promise<string | null> {
  return (await findSuperblock(systemFiles, directory, null))?.clusterId ?? null;
}

async function findSuperblock(
  files: FileSystem,
  directory: string,
  clusterId: string | null,
): Promise<Superblock | null> {
  const path = `${directory}/${SUPERBLOCK}`;
  let bytes: Uint8Array | null;
  try {
    bytes = await readSuperblock(files, directory);
  } catch (error) {
    throw ArchipelagoError.from(error, `reading ${path}`);
  }
  return bytes && decodeSuperblock(bytes, FORMAT, path, clusterId);
}

/** For a store that is open, in which a missing superblock is damage. */
export async function loadSuperblock(files: FileSystem, directory: string, clusterId: string): Promise<Superblock> {
  const path = `${directory}/${SUPERBLOCK}`;
  try {
    return decodeSuperblock((await readSuperblock(files, directory)) ?? NOTHING, FORMAT, path, clusterId);
  } catch (error) {
    throw ArchipelagoError.from(error, `reading ${path}`);
  }
}

export async function replaceSuperblock(files: FileSystem, directory: string, superblock: Superblock): Promise<void> {
  const path = `${directory}/${SUPERBLOCK}`;
  try {
    await viaTemporaryDirectory(files, directory, superblock, (created) => files.promises.rename(created, path));
    await syncDirectory(files, directory);
  } catch (error) {
    throw ArchipelagoError.from(error, `writing ${path}`);
  }
}

/** The first link(2) wins, and no reader sees a partial superblock. Returns the winner. */
async function createSuperblock(files: FileSystem, directory: string, superblock: Superblock): Promise<Superblock> {
  await viaTemporaryDirectory(files, directory, superblock, async (created) => {
    try {
      await files.promises.link(created, `${directory}/${SUPERBLOCK}`);
    } catch (error) {
      if (!isSystemError(error, 'EEXIST')) throw error;
    }
  });
  return loadSuperblock(files, directory, superblock.clusterId);
}

async function viaTemporaryDirectory(
  files: FileSystem,
  directory: string,
  superblock: Superblock,
  place: (created: string) => Promise<void>,
): Promise<void> {
  const temporary = await files.promises.mkdtemp(`${directory}/${TEMPORARY_PREFIX}`);
  try {
    const created = `${temporary}/${SUPERBLOCK}`;
    await writeDurably(files, created, encodeSuperblock(FORMAT, superblock));
    await place(created);
  } finally {
    await files.promises.rm(temporary, { recursive: true, force: true });
  }
}

async function readSuperblock(files: FileSystem, directory: string): Promise<Uint8Array | null> {
  try {
    return await files.promises.readFile(`${directory}/${SUPERBLOCK}`);
  } catch (error) {
    if (isSystemError(error, 'ENOENT')) return null;
    throw error;
  }
}

/** Refuses a non-empty directory without a superblock, such as a damaged store or a home directory. */
async function refuseForeign(files: FileSystem, directory: string, allowed: readonly string[]): Promise<void> {
  const foreign = (await files.promises.readdir(directory)).filter(
    (name) => !name.startsWith(TEMPORARY_PREFIX) && ![SUPERBLOCK, 'lost+found', ...allowed].includes(name),
  );
  // Read the superblock again: another process may have initialized the store meanwhile.
  if (foreign.length === 0 || (await readSuperblock(files, directory)) !== null) return;
  throw new ArchipelagoError(
    'conflict',
    `${directory} has no superblock, but is not empty: ${foreign.slice(0, 3).join(', ')}`,
    {
      hint: 'give the store a directory of its own',
    },
  );
}
