/**
 * The files in a log that describe its unsynced data for the next owner: `unsynced`, `failures` and `lost`. The methods
 * throw system errors.
 *
 * The calls that follow a write-back error are synchronous in every process, because their callers cannot wait.
 *
 * A shared directory has no unsynced data. Its logs can only inherit `lost`.
 */
import { type Epoch, SerialQueue } from '../../../base/index.ts';
import { ObjectNames } from '../../object-names.ts';
import type { ObjectName } from '../../store.ts';
import { UNSYNCED } from '../layout.ts';
import type { FileStoreParts } from '../parts.ts';
import type { FileSystem } from '../system/file-system.ts';
import { encodeLostWrites, LOST, type LostWrites } from './lost-writes.ts';
import { recordFailures, type TakenLog } from './takeover.ts';

export class LogMarkers {
  /** The number of failed syncfs calls at the time when this log and its objects were last fully durable. */
  knownFailures: number;
  /** The lost writes that a previous owner recorded, until they have been copied. */
  lost: LostWrites | null;
  private readonly files: FileSystem;
  private readonly isShared: boolean;
  private readonly mayBlock: boolean;
  private readonly logDirectory: string;
  private readonly adoptedFailures: number;
  /** True while the log has the `unsynced` marker, which makes the next owner sync the whole file system. */
  private hasUnsyncedMarker: boolean;
  /** A removal of that marker must not overtake its next creation. */
  private readonly markerChanges = new SerialQueue();
  /**
   * The objects that were unsynced at any failure. A later failure rewrites the `lost` file, and by then the batch of
   * the failed sync is gone.
   */
  private readonly lostObjects = new ObjectNames();

  constructor({ files, isShared, mayBlock }: FileStoreParts, log: TakenLog) {
    this.mayBlock = mayBlock;
    this.isShared = isShared;
    this.files = files;
    this.logDirectory = log.logDirectory;
    this.knownFailures = log.knownFailures;
    this.adoptedFailures = log.adoptedFailures;
    this.hasUnsyncedMarker = log.unsynced;
    this.lost = log.lost;
  }

  /** Returns true if `synced` may have something to change. */
  areOutdatedAt(failures: number): boolean {
    return failures > this.knownFailures || this.lost !== null || this.hasUnsyncedMarker;
  }

  /** Marks the log for an owner that takes over before the next sync: a handover does not list all unsynced data. */
  markUnsynced(): void {
    if (this.hasUnsyncedMarker || this.isShared) return;
    this.files.writeFileSync(`${this.logDirectory}/${UNSYNCED}`, '', { mode: 0o600 });
    this.hasUnsyncedMarker = true;
  }

  /** The same for a process that must not block. */
  async markUnsyncedLater(): Promise<void> {
    if (this.isShared) return;
    await this.markerChanges.run(async () => {
      if (this.hasUnsyncedMarker) return;
      await this.files.promises.writeFile(`${this.logDirectory}/${UNSYNCED}`, '', { mode: 0o600 });
      this.hasUnsyncedMarker = true;
    });
  }

  /**
   * Called for the objects of a handover. A sync that failed before it may have hit them, and if this owner dies, only
   * the count shows that.
   */
  adopted(): void {
    if (this.adoptedFailures >= this.knownFailures || this.isShared) return;
    this.knownFailures = this.adoptedFailures;
    recordFailures(this.files, this.logDirectory, this.knownFailures);
  }

  /** Called after a successful sync, which covers everything that existed at `failures` failed syncfs calls. */
  async synced(failures: number, hasUnsyncedPages: () => boolean): Promise<void> {
    const { files, logDirectory } = this;
    if (failures > this.knownFailures) recordFailures(files, logDirectory, failures);
    this.knownFailures = Math.max(this.knownFailures, failures);
    if (this.lost !== null) files.rmSync(`${logDirectory}/${LOST}`, { force: true });
    this.lost = null;
    if (!this.hasUnsyncedMarker) return;
    const remove = async () => {
      if (hasUnsyncedPages()) return;
      const marker = `${logDirectory}/${UNSYNCED}`;
      if (this.mayBlock) files.rmSync(marker, { force: true });
      else await files.promises.rm(marker, { force: true });
      this.hasUnsyncedMarker = false;
    };
    await (this.mayBlock ? remove() : this.markerChanges.run(remove));
  }

  /** Replaces `synced` in a shared directory. */
  async syncedOnServer(): Promise<void> {
    if (this.lost !== null) await this.files.promises.rm(`${this.logDirectory}/${LOST}`, { force: true });
    this.lost = null;
  }

  /** Records the objects that may have lost writes. Unless the list `isComplete`, any object may have. */
  recordLoss(epoch: Epoch, unsynced: readonly ObjectName[], isComplete: boolean): void {
    for (const name of unsynced) this.lostObjects.add(name);
    const isKnown = isComplete && this.lost?.objects !== null;
    const objects = isKnown ? [...(this.lost?.objects ?? []), ...this.lostObjects] : null;
    this.files.writeFileSync(`${this.logDirectory}/${LOST}`, encodeLostWrites({ epoch, objects }), { mode: 0o600 });
  }
}
