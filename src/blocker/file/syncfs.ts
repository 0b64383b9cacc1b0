/**
 * Runs syncfs(2) to make durable the data that dead owners left in the page cache, and objects that were closed before
 * their sync. The kernel reports a write-back error only to the first caller; the next syncfs succeeds although the
 * data is lost. The processes that use a store therefore share the outcomes through marker files:
 *
 *     syncs/running.<process>.<number>     exists from before a sync starts until it succeeds or is counted as failed
 *     syncs/failed.<count>                 the number of syncs that failed or ended without an outcome
 *
 * All state is in file names, because file contents are what is being lost. Before a process relies on its own sync, it
 * waits for the outcome of all concurrent ones, any of which may have received the error instead.
 */
import { constants } from 'node:fs';
import { ArchipelagoError, type Clock, CoalescedRuns, hex16, pause } from '../../base/index.ts';
import type { FileSystem } from './file-system.ts';
import type { OwnerProcess } from './owner-process.ts';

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

export interface FileSystemSyncsOptions {
  readonly directory: string;
  readonly files: FileSystem;
  readonly clock: Clock;
  readonly process: OwnerProcess;
  readonly isDead: (owner: OwnerProcess) => boolean;
  /** Enables `coverClosed`. */
  readonly closesUnsynced: boolean;
}

/** Returns the number of failed syncs of all processes. They cannot affect data that was durable when it was read. */
export function failedSyncs({ files, directory }: Pick<FileSystemSyncsOptions, 'files' | 'directory'>): number {
  try {
    return Math.max(0, ...files.readdirSync(`${directory}/${SYNCS}`).map((name) => countOf(name) ?? 0));
  } catch (error) {
    // The store was created by 0.1.0 and was full when it was opened.
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return 0;
    throw error;
  }
}

export class FileSystemSyncs {
  private readonly options: FileSystemSyncsOptions;
  private readonly directory: string;
  private readonly rounds = new CoalescedRuns(() => this.round());
  private begun = 0;
  /** The error of this process's last failed sync, for messages. */
  private reason: unknown = null;
  /** A descriptor of the store directory that is older than this process's writes, and so receives their errors. */
  private errorDescriptor: number | null;
  private nextUsesErrorDescriptor = false;
  /** The marker of a failed sync until it is counted. The kernel will not report that error again. */
  private uncounted: string | null = null;

  constructor(options: FileSystemSyncsOptions) {
    this.options = options;
    this.directory = `${options.directory}/${SYNCS}`;
    const { files, directory, closesUnsynced } = options;
    this.errorDescriptor = closesUnsynced
      ? files.openSync(directory, constants.O_RDONLY | constants.O_DIRECTORY)
      : null;
  }

  close(): void {
    if (this.errorDescriptor !== null) this.options.files.closeSync(this.errorDescriptor);
    this.errorDescriptor = null;
  }

  /** Like `cover`, but rejects for any error since this store was opened, even if another program has received it. */
  coverClosed(known: number): Promise<void> {
    this.nextUsesErrorDescriptor = true;
    return this.cover(known);
  }

  /**
   * Makes durable everything written before the call. Rejects if any of it may be lost. `known` is the number of syncs
   * that had failed before the data was written.
   */
  async cover(known: number): Promise<void> {
    await this.rounds.run();
    if (failedSyncs(this.options) <= known) return;
    const reason = this.reason instanceof Error ? this.reason.message : 'the error was reported to another process';
    throw new ArchipelagoError('io-error', `writes in the page cache could not be written back: ${reason.trim()}`, {
      cause: this.reason,
    });
  }

  private async round(): Promise<void> {
    const { files, process, directory } = this.options;
    const fd = (this.nextUsesErrorDescriptor ? this.errorDescriptor : null) ?? undefined;
    this.nextUsesErrorDescriptor = false;
    await this.countOwnFailure();
    const marker = `${this.directory}/${markerName(process, ++this.begun)}`;
    await files.promises.writeFile(marker, '', { mode: 0o600 }).catch(async (error: NodeJS.ErrnoException) => {
      if (error.code !== 'ENOENT') throw error;
      await files.promises.mkdir(this.directory, { recursive: true, mode: 0o700 });
      await files.promises.writeFile(marker, '', { mode: 0o600 });
    });
    try {
      await files.syncfs(directory, marker, fd);
    } catch (error) {
      this.reason = error;
      this.uncounted = marker;
      await this.countOwnFailure();
      return;
    }
    await this.othersEnded();
  }

  private async countOwnFailure(): Promise<void> {
    if (this.uncounted !== null) await this.countAsFailed(this.uncounted);
    this.uncounted = null;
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

  /** Uses a hard link, which needs no space: lack of space may be the cause of the failure. */
  private async countAsFailed(marker: string): Promise<void> {
    const { promises } = this.options.files;
    const pathOf = (count: number) => `${this.directory}/${countName(count)}`;
    let count = failedSyncs(this.options) + 1;
    for (;;) {
      try {
        await promises.link(marker, pathOf(count));
        if (failedSyncs(this.options) <= count) break;
        // Other processes have raised the count meanwhile, so the lower number would go unnoticed.
        await promises.rm(pathOf(count), { force: true });
      } catch (error) {
        const { code } = error as NodeJS.ErrnoException;
        // The sync has completed after all, or another process has counted it.
        if (code === 'ENOENT') return;
        if (code !== 'EEXIST') throw error;
      }
      count = Math.max(count, failedSyncs(this.options)) + 1;
    }
    if (count > 1) await promises.rm(pathOf(count - 1), { force: true });
    await promises.rm(marker, { force: true });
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
