/**
 * The unsynced objects of incoming handovers. The kernel may drop a file's write-back error once its last descriptor is
 * closed, so the next owner opens them before the previous owner closes them. These descriptors count against the
 * descriptor cache. If some objects do not fit, the previous owner must sync instead.
 */
import { constants } from 'node:fs';
import { isSystemError } from '../../../base/index.ts';
import type { ObjectHold, ObjectName } from '../../store.ts';
import { objectPath } from '../layout.ts';
import type { DescriptorCache } from '../system/descriptors.ts';
import type { FileSystem } from '../system/file-system.ts';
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

  constructor(options: HeldObjectsOptions) {
    this.options = options;
  }

  /**
   * The size up to which a hold takes precedence. A previous owner with more objects syncs them while it still serves
   * I/O, so that it rarely has to during the pause.
   */
  get smallHoldSize(): number {
    return Math.min(MOST_SMALL_HOLD, this.options.descriptors.limit / 4);
  }

  hold(names: Iterable<ObjectName>): ObjectHold {
    const { files, descriptors, closesUnsynced } = this.options;
    const all = [...names];
    const mostLent = closesUnsynced && all.length > this.smallHoldSize ? descriptors.limit / 2 : descriptors.limit;
    const opened: number[] = [];
    const isComplete = all.every((name) => descriptors.lent < mostLent && this.open(name, opened));
    const release = () => {
      descriptors.takeBack(opened.length);
      closeAll(files, opened);
    };
    return { isComplete, release };
  }

  /** Returns false if the object may exist and is not open. */
  private open({ generation, index }: ObjectName, opened: number[]): boolean {
    const { directory, files, descriptors } = this.options;
    try {
      opened.push(files.openSync(objectPath(directory, generation, index), constants.O_RDONLY));
    } catch (error) {
      // The object was removed, or the name only stands for its directory.
      return isSystemError(error, 'ENOENT');
    }
    descriptors.lend();
    return true;
  }
}
