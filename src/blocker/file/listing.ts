/** Lists and removes the objects and pages of a store directory, for GC and recovery. */
import { ArchipelagoError, type Generation, hex16, isSystemError, type VolumeId } from '../../base/index.ts';
import { LIST_BATCH } from '../batches.ts';
import type { CollectedKind, ListingCursor, ObjectName, RemovalResult } from '../store.ts';
import {
  BLOCKS,
  displacedFrom,
  epochOf,
  FENCE_COPIES,
  objectPath,
  PAGES,
  pagePath,
  unfinishedPath,
  VOLUMES,
  volumePath,
} from './layout.ts';
import type { FileSystem } from './system/file-system.ts';

const UNIT_BYTES = 512;
const DIRECTORIES = { object: BLOCKS, page: PAGES } as const;
/** Other files, such as temporary ones, may be in the same directories and do not match. */
const NAMES = { object: /^[0-9a-f]{8,16}(\.new)?$/, page: /^[0-9a-f]{16}$/ } as const;
const GENERATION = /^[0-9a-f]{16}$/;

interface Entry {
  readonly name: string;
}

/** Lists the generations in ascending order. The cursor is the first generation that is not complete. */
export async function* listNames(
  files: FileSystem,
  directory: string,
  kind: CollectedKind,
  wanted: (generation: Generation) => boolean,
  cursor: ListingCursor = { position: 0 },
): AsyncGenerator<readonly ObjectName[]> {
  const parent = `${directory}/${DIRECTORIES[kind]}`;
  const generations: Generation[] = [];
  for await (const { name } of entries(files, parent)) {
    const generation = Number.parseInt(name, 16) as Generation;
    if (GENERATION.test(name) && generation >= cursor.position && wanted(generation)) generations.push(generation);
  }
  for (const generation of generations.sort((a, b) => a - b)) {
    cursor.position = generation;
    yield* inBatches(entries(files, `${parent}/${hex16(generation)}`), (file) =>
      NAMES[kind].test(file) ? { generation, index: Number.parseInt(file, 16) } : null,
    );
  }
}

export function listLogNames(files: FileSystem, directory: string): AsyncGenerator<readonly VolumeId[]> {
  return inBatches(entries(files, `${directory}/${VOLUMES}`), (name) =>
    GENERATION.test(name) ? (Number.parseInt(name, 16) as VolumeId) : null,
  );
}

/** Searches the logs of all epochs, as a takeover does (`log/displaced.ts`). */
export async function isDisplaced(
  files: FileSystem,
  directory: string,
  { generation, index }: ObjectName,
  volume: VolumeId,
): Promise<boolean> {
  const logs = volumePath(directory, volume);
  for await (const log of entries(files, logs)) {
    if (epochOf(log.name) === null) continue;
    for await (const { name } of entries(files, `${logs}/${log.name}/${FENCE_COPIES}`))
      if (displacedFrom(directory, name) === objectPath(directory, generation, index)) return true;
  }
  return false;
}

/** Removes files sequentially, to leave libuv's few threads to guest I/O. */
export async function removeNames(
  files: FileSystem,
  directory: string,
  kind: CollectedKind,
  names: readonly ObjectName[],
): Promise<RemovalResult> {
  let count = 0;
  let bytes = 0;
  const generations = new Set<number>();
  for (const { generation, index } of names) {
    const path = kind === 'object' ? objectPath(directory, generation, index) : pagePath(directory, generation, index);
    const freedBytes =
      (await removeFile(files, path)) ?? (kind === 'object' ? await removeFile(files, unfinishedPath(path)) : null);
    if (freedBytes === null) continue;
    count++;
    bytes += freedBytes;
    generations.add(generation);
  }
  for (const generation of generations)
    await removeIfEmpty(files, `${directory}/${DIRECTORIES[kind]}/${hex16(generation)}`);
  return { count, bytes };
}

/** Returns the space that the file occupied, or null if it did not exist. */
async function removeFile(files: FileSystem, path: string): Promise<number | null> {
  try {
    const { blocks } = await files.promises.stat(path);
    await files.promises.unlink(path);
    return blocks * UNIT_BYTES;
  } catch (error) {
    if (isSystemError(error, 'ENOENT')) return null;
    throw ArchipelagoError.from(error, `removing ${path}`);
  }
}

export async function removeIfEmpty(files: FileSystem, path: string): Promise<void> {
  try {
    await files.promises.rmdir(path);
  } catch (error) {
    // The directory is not empty, or another collector removed it first.
    if (!isSystemError(error, 'ENOTEMPTY', 'EEXIST', 'ENOENT')) throw ArchipelagoError.from(error, `removing ${path}`);
  }
}

/** A directory that no longer exists yields no entries. */
export async function* entries(files: FileSystem, path: string): AsyncGenerator<Entry> {
  try {
    for await (const entry of await files.promises.opendir(path, { bufferSize: LIST_BATCH })) yield entry;
  } catch (error) {
    if (!isSystemError(error, 'ENOENT')) throw ArchipelagoError.from(error, `listing ${path}`);
  }
}

async function* inBatches<Item>(
  from: AsyncIterable<Entry>,
  itemOf: (name: string) => Item | null,
): AsyncGenerator<Item[]> {
  let batch: Item[] = [];
  for await (const { name } of from) {
    const item = itemOf(name);
    if (item === null) continue;
    batch.push(item);
    if (batch.length < LIST_BATCH) continue;
    yield batch;
    batch = [];
  }
  if (batch.length > 0) yield batch;
}
