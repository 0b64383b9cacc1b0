/** What one sync of a volume has to make durable. */
import { forEachBounded, type Generation, hex16, takeAll } from '../../base/index.ts';
import { ObjectNames } from '../object-names.ts';
import { closeFile, syncData, syncDirectory, syncFile, unlessGone } from './durability.ts';
import type { FileSystem } from './file-system.ts';
import { objectPath } from './layout.ts';
import type { ObjectFile } from './object-file.ts';
import type { FileStoreParts } from './parts.ts';

export class PendingSync {
  readonly objects = new Set<ObjectFile>();
  /**
   * Left by the owner before, and not written to here since. Names alone, taken as they come: there may be many, and a
   * guest waits for a handover.
   */
  adopted = new ObjectNames();
  /** Descriptors of pages. */
  readonly pages: number[] = [];
  /** End what keeps files open that the owner before has left, see `BlockStore.hold`. */
  readonly held: (() => void)[] = [];
  /** Paths of directories that got new entries. */
  readonly directories = new Set<string>();
  /** Of objects whose entries are new. One that was synced alone is durable before the entry that names it. */
  readonly generations = new Set<Generation>();
  private lastGeneration = -1;
  private lastParent = '';

  /** An entry was added to the directory of a generation, and perhaps that directory itself. */
  addGeneration(parent: string, generation: number): void {
    // The paths are built once for a run of new objects.
    if (generation === this.lastGeneration && parent === this.lastParent) return;
    this.lastGeneration = generation;
    this.lastParent = parent;
    this.directories.add(parent).add(`${parent}/${hex16(generation)}`);
  }
}

/**
 * Data first, then the entries that name it: a claim may give a name to another file while its data is being synced. An
 * object that was handed over as unsynced may be gone with its whole generation.
 */
export async function syncPending(parts: FileStoreParts, batch: PendingSync): Promise<void> {
  await forEachBounded(filesOf(parts, batch), parts.syncParallelism, (sync) => sync());
  await forEachBounded(batch.directories, parts.syncParallelism, (path) =>
    unlessGone(syncDirectory(parts.files, path)),
  );
}

/** Of what was synced, or is not synced here any more. */
export function closeKept(files: FileSystem, { pages, held }: PendingSync): void {
  closeAll(files, pages);
  for (const letGo of takeAll(held)) letGo();
}

/** What was to be known of them is known, or somebody else's business. */
export function closeAll(files: FileSystem, descriptors: number[]): void {
  for (const fd of takeAll(descriptors)) files.close(fd, () => undefined);
}

/** Objects that are removed meanwhile are left out. */
function* filesOf(parts: FileStoreParts, batch: PendingSync): Iterable<() => Promise<void>> {
  for (const file of batch.objects) yield () => file.makeDurable();
  for (const { generation, index } of batch.adopted)
    yield () => unlessGone(syncFile(parts.files, objectPath(parts.directory, generation, index)));
  for (const fd of takeAll(batch.pages)) yield () => syncAndClose(parts.files, fd);
}

export async function syncAndClose(files: FileSystem, fd: number): Promise<void> {
  try {
    await syncData(files, fd);
  } finally {
    await closeFile(files, fd);
  }
}
