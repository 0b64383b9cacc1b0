/**
 * Runs syncfs(2) to make durable the data that dead owners left in the page cache, and objects that were closed before
 * their sync. The kernel reports a write-back error once through each descriptor that was open at the time, and through
 * a later one only if no program has received it yet. All syncs therefore use the oldest descriptor available, and the
 * processes that use a store share the outcomes through marker files:
 *
 *     syncs/running.<process>.<number>     exists from before a sync starts until it succeeds or is counted as failed
 *     syncs/failed.<count>                 the number of syncs that failed or ended without an outcome
 *
 * All state is in file names, because file contents are what is being lost. Before a process relies on its own sync, it
 * waits for the outcome of all concurrent ones, any of which may have received the error instead.
 */
import { constants } from 'node:fs';
import { ArchipelagoError, type Clock, CoalescedRuns, hex16, isSystemError, pause } from '../../../base/index.ts';
import type { FileSystem } from '../system/file-system.ts';
import type { OwnerProcess } from '../system/owner-process.ts';
import { NoMarkerError, NotRunError } from '../system/syncfs-command.ts';
import type { Ext4Warnings } from './ext4-warnings.ts';

/** The directory of the markers, below the store directory. */
export const SYNCS = 'syncs';
/** The polling interval for the syncs of other processes. */
const POLL_MS = 20;
/**
 * How long to wait, after our own sync, for one that had the same data to write. A sync continues after its process has
 * died.
 */
const ORPHAN_WAIT_MS = 5000;
const LONGEST_WAIT_MS = 60_000;
/** The pause after a sync that could not be started. */
const RETRY_MS = 1000;

export interface FileSystemSyncsOptions {
  readonly directory: string;
  readonly files: FileSystem;
  readonly clock: Clock;
  readonly process: OwnerProcess;
  readonly isDead: (owner: OwnerProcess) => boolean;
  /** A descriptor on the store's file system from before this process started. `close` closes it. */
  readonly errorDescriptor?: number | undefined;
  /** True if the server has every acknowledged write, so that nothing is ever synced here. */
  readonly isShared: boolean;
  readonly mayBlock?: boolean;
  readonly warnings?: Ext4Warnings | undefined;
}

/** Returns the number of failed syncs of all processes. They cannot affect data that was durable when it was read. */
export function failedSyncs({ files, directory }: Pick<FileSystemSyncsOptions, 'files' | 'directory'>): number {
  try {
    return highestCount(files.readdirSync(`${directory}/${SYNCS}`));
  } catch (error) {
    return zeroIfMissing(error);
  }
}

/** The same, without a synchronous call in a process that must not block. */
export async function readFailedSyncs(place: Pick<FileSystemSyncsOptions, 'files' | 'directory' | 'mayBlock'>) {
  if (place.mayBlock !== false) return failedSyncs(place);
  return place.files.promises.readdir(`${place.directory}/${SYNCS}`).then(highestCount, zeroIfMissing);
}

const highestCount = (names: readonly string[]) => Math.max(0, ...names.map((name) => countOf(name) ?? 0));

/** The directory is missing if the store was created by 0.1.0, and was full when it was opened. */
function zeroIfMissing(error: unknown): number {
  if (isSystemError(error, 'ENOENT')) return 0;
  throw error;
}

export class FileSystemSyncs {
  /** Set while `coverPatiently` waits for a sync that can be started. */
  obstacle: NotRunError | null = null;
  private isClosed = false;
  private readonly options: FileSystemSyncsOptions;
  private readonly directory: string;
  private readonly rounds = new CoalescedRuns(() => this.round());
  private begun = 0;
  /** The error of this process's last failed sync, for messages. */
  private reason: unknown = null;
  /** Receives every write-back error since it was opened, whichever other program has received it too. */
  private errorDescriptor: number | null;
  /** The marker of a failed sync until it is counted. The kernel will not report that error again. */
  private uncounted: string | null = null;

  constructor(options: FileSystemSyncsOptions) {
    this.options = options;
    this.directory = `${options.directory}/${SYNCS}`;
    const { errorDescriptor, isShared } = options;
    this.errorDescriptor = errorDescriptor ?? (isShared ? null : this.openDirectory());
  }

  close(): void {
    this.isClosed = true;
    if (this.errorDescriptor !== null) this.options.files.closeSync(this.errorDescriptor);
    this.errorDescriptor = null;
  }

  /**
   * Counts new warnings of the file system as a failed sync, because they may stand for errors that the descriptor
   * misses. Each sync does that too, but a call at the start of a process spares the data that it writes.
   */
  async countWarnings(): Promise<void> {
    if (this.uncounted === null && (await this.options.warnings?.findNew())) {
      this.reason = new Error('ext4 has logged a warning, see dmesg');
      this.uncounted = await this.createMarker(this.nextMarker());
    }
    await this.countOwnFailure();
  }

  /**
   * Makes durable everything written before the call. Rejects if any of it may be lost. `known` is the number of syncs
   * that had failed before the data was written. After `NotRunError`, nothing is lost or durable yet.
   */
  async cover(known: number): Promise<void> {
    await this.rounds.run();
    if ((await readFailedSyncs(this.options)) <= known) return;
    const reason = this.reason instanceof Error ? this.reason.message : 'the error was reported to another process';
    throw new ArchipelagoError('io-error', `writes in the page cache could not be written back: ${reason.trim()}`, {
      cause: this.reason,
    });
  }

  /** Like `cover`, but waits while no sync can be started. An owner would have to record that error as lost writes. */
  async coverPatiently(known: number): Promise<void> {
    for (;;) {
      try {
        await this.cover(known);
        return;
      } catch (error) {
        if (!(error instanceof NotRunError) || this.isClosed) throw error;
        this.obstacle = error;
      }
      await pause(this.options.clock, RETRY_MS);
    }
  }

  private async round(): Promise<void> {
    await this.countOwnFailure();
    // The child creates the marker. If this process did and was killed before the child had started, the marker would
    // count as a failed sync, and volumes would lose their unflushed writes on a healthy disk.
    const marker = this.nextMarker();
    let failure = await this.trySync(marker);
    // This creates a missing directory, or throws the cause, such as a full disk.
    if (failure instanceof NoMarkerError) failure = await this.trySync(await this.createMarker(marker));
    if (failure instanceof NotRunError) {
      await this.options.files.promises.rm(marker, { force: true });
      throw failure;
    }
    this.obstacle = null;
    if (failure !== null) {
      this.reason = failure;
      this.uncounted = marker;
      // A child that was killed early has left no marker to count.
      await this.createMarker(marker);
      await this.countOwnFailure();
      return;
    }
    if (this.options.warnings !== undefined) await this.countWarnings();
    await this.othersEnded();
  }

  /** Resolves to the error, or to null. */
  private trySync(marker: string): Promise<unknown> {
    const { files, directory } = this.options;
    return files.syncfs(directory, marker, this.errorDescriptor ?? undefined).then(
      () => null,
      (error: unknown) => error,
    );
  }

  private openDirectory(): number {
    return this.options.files.openSync(this.options.directory, constants.O_RDONLY | constants.O_DIRECTORY);
  }

  private nextMarker(): string {
    return `${this.directory}/${markerName(this.options.process, ++this.begun)}`;
  }

  private async createMarker(marker: string): Promise<string> {
    const { promises } = this.options.files;
    await promises.writeFile(marker, '', { mode: 0o600 }).catch(async (error: NodeJS.ErrnoException) => {
      if (!isSystemError(error, 'ENOENT')) throw error;
      await promises.mkdir(this.directory, { recursive: true, mode: 0o700 });
      await promises.writeFile(marker, '', { mode: 0o600 });
    });
    return marker;
  }

  private async countOwnFailure(): Promise<void> {
    if (this.uncounted === null) return;
    const { warnings } = this.options;
    const warningCount = await warnings?.findNew();
    const isCountedHere = await this.countAsFailed(this.uncounted);
    this.uncounted = null;
    if (!isCountedHere || !warningCount) return;
    await warnings?.acknowledge(warningCount).catch(() => {
      // Without the marker, the next process that starts counts these warnings again.
    });
  }

  /**
   * Waits for the syncs that are running now. Later ones do not matter, because no error was left for them to receive.
   */
  private async othersEnded(): Promise<void> {
    const { clock, files, isDead, process } = this.options;
    const sinceMs = clock.nowMs();
    const running = new Set(await files.promises.readdir(this.directory));
    for (;;) {
      for (const name of running) {
        const runner = runnerOf(name);
        if (runner === null || runner.store === process.store) running.delete(name);
        else if (runner.bootId !== process.bootId) {
          // The data that this sync covered went with the page cache, so its result says nothing about ours.
          await files.promises.rm(`${this.directory}/${name}`, { force: true });
          running.delete(name);
        } else if (clock.nowMs() - sinceMs > (isDead(runner) ? ORPHAN_WAIT_MS : LONGEST_WAIT_MS)) {
          await this.countAsFailed(`${this.directory}/${name}`);
          running.delete(name);
        }
      }
      if (running.size === 0) return;
      await pause(clock, POLL_MS);
      const left = new Set(await files.promises.readdir(this.directory));
      for (const name of running) if (!left.has(name)) running.delete(name);
    }
  }

  /**
   * Uses a hard link, which needs no space: lack of space may be the cause of the failure. Returns false if the marker
   * is gone.
   */
  private async countAsFailed(marker: string): Promise<boolean> {
    const { promises } = this.options.files;
    const pathOf = (count: number) => `${this.directory}/${countName(count)}`;
    let count = (await readFailedSyncs(this.options)) + 1;
    for (;;) {
      try {
        await promises.link(marker, pathOf(count));
        if ((await readFailedSyncs(this.options)) <= count) break;
        // Other processes have raised the count meanwhile, so the lower number would go unnoticed.
        await promises.rm(pathOf(count), { force: true });
      } catch (error) {
        // The sync has completed after all, or another process has counted it.
        if (isSystemError(error, 'ENOENT')) return false;
        if (!isSystemError(error, 'EEXIST')) throw error;
      }
      count = Math.max(count, await readFailedSyncs(this.options)) + 1;
    }
    if (count > 1) await promises.rm(pathOf(count - 1), { force: true });
    await promises.rm(marker, { force: true });
    return true;
  }
}

function countName(count: number): string {
  return `failed.${hex16(count)}`;
}

function countOf(name: string): number | null {
  const digits = /^failed\.([0-9a-f]{16})$/.exec(name)?.[1];
  return digits === undefined ? null : Number.parseInt(digits, 16);
}

function markerName({ bootId, pidNamespace, pid, startTime, store }: OwnerProcess, number: number): string {
  return ['running', bootId, pidNamespace, pid, startTime, store, number].join('.');
}

function runnerOf(name: string): OwnerProcess | null {
  const [kind, bootId, pidNamespace, pid, startTime, store] = name.split('.');
  if (
    kind !== 'running' ||
    bootId === undefined ||
    pidNamespace === undefined ||
    startTime === undefined ||
    store === undefined
  )
    return null;
  return { bootId, pidNamespace, pid: Number(pid), startTime, store };
}
