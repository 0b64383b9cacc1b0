/** The callbacks through which an object file reports to its owner. */
import type { ArchipelagoError } from '../../../base/index.ts';
import type { FileStoreParts } from '../parts.ts';
import type { ObjectFile } from './object-file.ts';
import type { RecordedLengths } from './recorded-lengths.ts';

/** The owner of an object file: a volume's owner, or the store itself for immutable objects. */
export interface ObjectOwner {
  readonly parts: FileStoreParts;
  readonly openFlags: number;
  /** Null for an owner that never fences. */
  readonly logDirectory: string | null;
  /** Only for immutable objects. */
  readonly lengths?: Pick<RecordedLengths, 'lengthOf'> | undefined;
  /** Set once the owner must stop. Every later call fails with it. */
  readonly failure: ArchipelagoError | null;
  /**
   * Set if `failure` is a failed sync. Mutations in flight then fail with it too, because the next owner receives only
   * the objects that were unsynced at the time of the failure.
   */
  readonly syncFailure: ArchipelagoError | null;
  /** True if the owner's unsynced objects must not be evicted, however few descriptors are left. */
  readonly keepsUnsyncedOpen: boolean;
  /** Resolves to a `stale-epoch` error if a later owner has taken over, to the error of the check, or to null. */
  superseded(): Promise<ArchipelagoError | null>;
  /** The same for a process that may block. It only lists a small directory that the takeover has read. */
  supersededNow(): ArchipelagoError | null;
  /** Called before the directory of a generation is created. */
  creatingDirectory?(): void;
  created(file: ObjectFile): void;
  /** Resolves once the owner's log would survive a power failure. */
  logSettled(): Promise<void>;
  /** Returns true if the previous owner left the object unsynced and it has not been synced since. */
  hasAdopted(file: ObjectFile): boolean;
  /** Called when a fence has replaced the object with a new file. */
  fenced(file: ObjectFile): void;
  changed(file: ObjectFile): void;
  /** Called when all completed writes to the object are durable. */
  synced(file: ObjectFile): void;
  /** Called before the descriptor of an unsynced object is evicted. */
  closingUnsynced(file: ObjectFile): void;
  /** Reports a failed sync, after which durability is unknown. */
  syncFailed(error: unknown): void;
  removed(file: ObjectFile): void;
  operationStarted(): void;
  operationEnded(): void;
  /** Called when the object has no handle and no open descriptor. */
  unused(file: ObjectFile): void;
}
