/**
 * The unsynced objects of incoming handovers. The kernel may drop a file's write-back error once its last descriptor is
 * closed, so the next owner opens them before the previous owner closes them. These descriptors count against the
 * descriptor cache. For the objects that do not fit, the next owner must sync the whole file system.
 */
import { constants } from 'node:fs';
import type { Generation } from '../../base/index.ts';
import type { ObjectName } from '../store.ts';
import type { DescriptorCache } from './descriptors.ts';
import type { FileSystem } from './file-system.ts';
import { objectPath } from './layout.ts';
import { closeAll } from './pending-sync.ts';

interface HeldObjectsOptions {
  readonly directory: string;
  readonly files: FileSystem;
  readonly descriptors: DescriptorCache;
  readonly closesUnsynced: boolean;
}

const MOST_SMALL_HOLD = 1024;

export class HeldObjects {
  private readonly options: HeldObjectsOptions;
  /** For each incomplete hold, the generations of the objects that it could not open. */
  private readonly gaps = new Set<ReadonlySet<Generation>>();

  constructor(options: HeldObjectsOptions) {
    this.options = options;
  }

  /**
   * The size up to which a hold takes precedence. A previous owner with more objects syncs them once the next owner is
   * running, because a sync of the file system may miss errors from before the start of its process.
   */
  get smallHoldSize(): number {
    return Math.min(MOST_SMALL_HOLD, this.options.descriptors.limit / 4);
  }

  /** Returns the function that releases the objects. It may be called more than once. */
  hold(names: Iterable<ObjectName>): () => void {
    const { files, descriptors, closesUnsynced } = this.options;
    const all = [...names];
    const mostLent = closesUnsynced && all.length > this.smallHoldSize ? descriptors.limit / 2 : descriptors.limit;
    const opened: number[] = [];
    const missed = new Set<Generation>();
    for (const name of all) {
      if (descriptors.lent >= mostLent || !this.open(name, opened)) missed.add(name.generation);
    }
    if (missed.size > 0) this.gaps.add(missed);
    return () => {
      this.gaps.delete(missed);
      descriptors.takeBack(opened.length);
      closeAll(files, opened);
    };
  }

  /** Returns true if a current hold has left an object of this generation closed. */
  hasGapIn(generation: Generation): boolean {
    for (const generations of this.gaps) if (generations.has(generation)) return true;
    return false;
  }

  /** Returns false if the object may exist and is not open. */
  private open({ generation, index }: ObjectName, opened: number[]): boolean {
    const { directory, files, descriptors } = this.options;
    try {
      opened.push(files.openSync(objectPath(directory, generation, index), constants.O_RDONLY));
    } catch (error) {
      // The object was removed, or the name only stands for its directory.
      return (error as NodeJS.ErrnoException).code === 'ENOENT';
    }
    descriptors.lend();
    return true;
  }
}
