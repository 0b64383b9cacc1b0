/** What one owner has left unsynced: the batch of its running sync, and that of the next. */
import { assert, type Generation } from '../../../base/index.ts';
import { ObjectNames } from '../../object-names.ts';
import type { ObjectName } from '../../store.ts';
import { BLOCKS } from '../layout.ts';
import type { FileStoreParts } from '../parts.ts';
import { type ChangedFile, closeKept, PendingSync } from './pending-sync.ts';

export class SyncBatches {
  pending = new PendingSync();
  private readonly parts: FileStoreParts;
  /** The batch of the running sync, which counts as unsynced until that sync completes. */
  private syncing: PendingSync | null = null;
  /** The objects that became unsynced since the watch last took them. */
  private watched: Set<ObjectName> | null = null;
  /** The generation whose directory's own entry is in the pending batch or an earlier one. */
  private coveredGeneration: Generation | null = null;

  constructor(parts: FileStoreParts) {
    this.parts = parts;
  }

  /** Starts a sync of the pending batch, and returns the function that ends it. */
  beginSync(): () => void {
    const batch = this.pending;
    const objects = [...batch.objects];
    this.pending = new PendingSync();
    this.syncing = batch;
    for (const file of objects) file.beginSync();
    return () => {
      this.syncing = null;
      closeKept(this.parts.files, batch);
      for (const file of objects) file.endSync();
    };
  }

  get hasClosedObjects(): boolean {
    return this.pending.hasClosedObjects || this.syncing?.hasClosedObjects === true;
  }

  /**
   * The result may contain duplicates. A generation that only has new directory entries is represented by its first
   * object, which need not exist: only its directory matters.
   */
  names(): ObjectName[] {
    const { syncing, pending } = this;
    const names: ObjectName[] = [
      ...(syncing?.adopted ?? []),
      ...(syncing?.objects ?? []),
      ...pending.adopted,
      ...pending.objects,
    ];
    const named = new Set(names.map(({ generation }) => generation));
    for (const generation of new Set([...(syncing?.generations ?? []), ...pending.generations])) {
      if (!named.has(generation)) names.push({ generation, index: 0 });
    }
    return names;
  }

  /** Returns the `take` function of an `UnsyncedWatch`. */
  watch(): () => ObjectName[] {
    assert(this.watched === null, 'at most one watch of unsynced objects is open');
    let names = this.names();
    const watched = new Set<ObjectName>();
    this.watched = watched;
    return () => {
      const taken = [...names, ...watched];
      names = [];
      watched.clear();
      return taken;
    };
  }

  endWatch(): void {
    this.watched = null;
  }

  /** See `VolumeStore.adoptUnsynced`. */
  adopt(names: Iterable<ObjectName>, release?: () => void): void {
    const { pending } = this;
    if (release !== undefined) pending.held.push(release);
    if (names instanceof ObjectNames && pending.adopted.isEmpty) pending.adopted = names;
    else for (const name of names) pending.adopted.add(name);
    // Sync the directory entries too: the previous owner may have created the objects and their directories.
    for (const generation of pending.adopted.generations()) this.addEntry(pending, generation);
  }

  hasAdopted(file: ChangedFile): boolean {
    return this.pending.adopted.has(file) || this.syncing?.adopted.has(file) === true;
  }

  created({ generation }: ChangedFile): void {
    const isCovered = generation === this.coveredGeneration;
    if (!isCovered || !this.pending.generations.has(generation)) this.addEntry(this.pending, generation, !isCovered);
    // A shared directory is created asynchronously, and its sync costs nothing on NFS.
    if (!this.parts.isShared) this.coveredGeneration = generation;
  }

  /** A generation's directory is removed whenever GC finds it empty, so it may be created more than once. */
  creatingDirectory(): void {
    this.coveredGeneration = null;
  }

  replaced(file: ChangedFile): void {
    this.addEntry(this.pending, file.generation);
    // A running sync may sync the new file instead of the old one, so it must cover the directory entry too.
    if (this.syncing !== null) this.addEntry(this.syncing, file.generation);
  }

  changed(file: ChangedFile): void {
    file.dirty = true;
    this.pending.objects.add(file);
    this.parts.unsynced.add(file);
    this.pending.adopted.delete(file);
    this.watched?.add(file);
  }

  closing(file: ChangedFile): void {
    for (const batch of [this.pending, this.syncing]) if (batch?.objects.has(file)) batch.hasClosedObjects = true;
  }

  synced(file: ChangedFile): void {
    this.pending.objects.delete(file);
    this.parts.unsynced.delete(file);
  }

  removed(file: ChangedFile): void {
    file.dirty = false;
    this.parts.unsynced.delete(file);
    for (const batch of [this.pending, this.syncing]) {
      batch?.objects.delete(file);
      batch?.adopted.delete(file);
    }
  }

  /** Frees this volume's slots in the process's set of unsynced files. */
  giveUp(): void {
    for (const batch of [this.syncing, this.pending])
      for (const file of batch?.objects ?? []) this.parts.unsynced.delete(file);
  }

  private addEntry(batch: PendingSync, generation: Generation, mayBeNew = true): void {
    batch.addGeneration(`${this.parts.directory}/${BLOCKS}`, generation, mayBeNew);
    batch.generations.add(generation);
  }
}
