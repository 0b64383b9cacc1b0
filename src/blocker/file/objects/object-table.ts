/**
 * The object files of one owner, by name. An entry stays as long as it has a handle, an open descriptor or unsynced
 * data.
 */
import { type Generation, nextTurn } from '../../../base/index.ts';
import { ObjectFile } from './object-file.ts';
import type { ObjectOwner } from './object-owner.ts';

/** Takes well under a millisecond, during which I/O of other volumes waits. */
const CLOSES_PER_ITERATION = 256;

export class ObjectTable {
  private readonly owner: ObjectOwner;
  /** Nested numeric maps, so that a lookup builds no string. */
  private readonly generations = new Map<number, Map<number, ObjectFile>>();

  constructor(owner: ObjectOwner) {
    this.owner = owner;
  }

  /** Returns a new handle to an object. */
  handle(generation: Generation, index: number): ObjectFile {
    const file = this.get(generation, index);
    file.handles++;
    return file;
  }

  get(generation: Generation, index: number): ObjectFile {
    let files = this.generations.get(generation);
    if (files === undefined) {
      files = new Map();
      this.generations.set(generation, files);
    }
    let file = files.get(index);
    if (file === undefined) {
      file = new ObjectFile(this.owner, generation, index);
      files.set(index, file);
    }
    return file;
  }

  find(generation: Generation, index: number): ObjectFile | undefined {
    return this.generations.get(generation)?.get(index);
  }

  delete(file: ObjectFile): void {
    const files = this.generations.get(file.generation);
    if (files?.get(file.index) !== file) return;
    files.delete(file.index);
    if (files.size === 0) this.generations.delete(file.generation);
  }

  /** Closes all descriptors. Handles open their files again. */
  detachAll(): void {
    for (const files of this.generations.values()) for (const file of files.values()) file.detach();
  }

  /**
   * Closes all descriptors, a batch per event loop iteration. The owner has failed or closed, so no more are opened,
   * and remaining handles fail with the owner's error.
   */
  async close(): Promise<void> {
    let looked = 0;
    for (const files of this.generations.values()) {
      for (const file of files.values()) {
        file.detach();
        if (++looked % CLOSES_PER_ITERATION === 0) await nextTurn();
      }
    }
  }
}
