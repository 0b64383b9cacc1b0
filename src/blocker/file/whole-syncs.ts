/**
 * Syncs of the whole file system, which make durable what dead owners have left in the page cache. The kernel tells of
 * a write-back that has failed only whoever asks first; the next such sync succeeds, though the data is gone. So the
 * processes that use a store leave word in its directory:
 *
 *     syncs/running.<process>.<number>     there before a sync begins, until it has gone well or is counted as failed
 *     syncs/failed.<count>                 how many have failed, or have ended without an outcome
 *
 * All is in names, since the content of files is what is being lost. Whoever relies on a sync of its own waits for the
 * outcome of those that ran beside it: any of them may have been told in its place.
 */
import { ArchipelagoError, type Clock, hex16, pause, SharedRounds } from '../../base/index.ts';
import type { FileSystem } from './file-system.ts';
import type { OwnerProcess } from './owner-process.ts';

/** Below the store's directory. */
export const SYNCS = 'syncs';
/** How often somebody else's sync is looked at. */
const LOOK_EVERY_MS = 20;
/**
 * How much longer than our own a sync may take that had the same to write: one whose process is dead goes on without
 * it.
 */
const ORPHAN_WAIT_MS = 5000;
const LONGEST_WAIT_MS = 60_000;

export interface WholeSyncsOptions {
  readonly directory: string;
  readonly files: FileSystem;
  readonly clock: Clock;
  readonly process: OwnerProcess;
  readonly isDead: (owner: OwnerProcess) => boolean;
}

/** How many have failed so far, of all processes. What was durable when it was read is not concerned by those. */
export function failedSyncs({ files, directory }: Pick<WholeSyncsOptions, 'files' | 'directory'>): number {
  try {
    return Math.max(0, ...files.readdirSync(`${directory}/${SYNCS}`).map((name) => countOf(name) ?? 0));
  } catch (error) {
    // A store of 0.1.0 that was full when it was opened.
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return 0;
    throw error;
  }
}

export class WholeSyncs {
  private readonly options: WholeSyncsOptions;
  private readonly directory: string;
  private readonly rounds = new SharedRounds(() => this.round());
  private begun = 0;
  /** Of the last sync here that has failed, for people. */
  private reason: unknown = null;

  constructor(options: WholeSyncsOptions) {
    this.options = options;
    this.directory = `${options.directory}/${SYNCS}`;
  }

  /**
   * Makes durable all that was written before the call. Rejects when any of it may be lost: it was written when `known`
   * syncs had failed, or later.
   */
  async cover(known: number): Promise<void> {
    await this.rounds.run();
    if (failedSyncs(this.options) <= known) return;
    const reason = this.reason instanceof Error ? this.reason.message : 'another process was told so';
    throw new ArchipelagoError('io-error', `writes in the page cache could not be written back: ${reason.trim()}`, {
      cause: this.reason,
    });
  }

  private async round(): Promise<void> {
    const { files, process, directory } = this.options;
    const note = `${this.directory}/${noteName(process, ++this.begun)}`;
    await files.promises.writeFile(note, '', { mode: 0o600 }).catch(async (error: NodeJS.ErrnoException) => {
      if (error.code !== 'ENOENT') throw error;
      await files.promises.mkdir(this.directory, { recursive: true, mode: 0o700 });
      await files.promises.writeFile(note, '', { mode: 0o600 });
    });
    try {
      await files.syncfs(directory, note);
    } catch (error) {
      this.reason = error;
      await this.countAsFailed(note);
      return;
    }
    await this.othersEnded();
  }

  /** Those that run now; not those that begin later, since nothing was left to be told to them. */
  private async othersEnded(): Promise<void> {
    const { clock, files, isDead, process } = this.options;
    const sinceMs = clock.nowMs();
    const running = new Set(await files.promises.readdir(this.directory));
    for (;;) {
      for (const name of running) {
        const runner = runnerOf(name);
        if (runner === null || runner.store === process.store) running.delete(name);
        else if (clock.nowMs() - sinceMs > (isDead(runner) ? ORPHAN_WAIT_MS : LONGEST_WAIT_MS)) {
          await this.countAsFailed(`${this.directory}/${name}`);
          running.delete(name);
        }
      }
      if (running.size === 0) return;
      await pause(clock, LOOK_EVERY_MS);
      const left = new Set(await files.promises.readdir(this.directory));
      for (const name of running) if (!left.has(name)) running.delete(name);
    }
  }

  /** A name more for the same file takes no room, which may be what is missing. */
  private async countAsFailed(note: string): Promise<void> {
    const { promises } = this.options.files;
    const pathOf = (count: number) => `${this.directory}/${countName(count)}`;
    let count = failedSyncs(this.options) + 1;
    for (;;) {
      try {
        await promises.link(note, pathOf(count));
        if (failedSyncs(this.options) <= count) break;
        // Others have counted further meanwhile, and nobody would see a lower number.
        await promises.rm(pathOf(count), { force: true });
      } catch (error) {
        const { code } = error as NodeJS.ErrnoException;
        // Its process lives, or somebody else has counted it.
        if (code === 'ENOENT') return;
        if (code !== 'EEXIST') throw error;
      }
      count = Math.max(count, failedSyncs(this.options)) + 1;
    }
    if (count > 1) await promises.rm(pathOf(count - 1), { force: true });
    await promises.rm(note, { force: true });
  }
}

function countName(count: number): string {
  return `failed.${hex16(count)}`;
}

function countOf(name: string): number | null {
  const digits = /^failed\.([0-9a-f]{16})$/.exec(name)?.[1];
  return digits === undefined ? null : Number.parseInt(digits, 16);
}

function noteName({ bootId, pidNamespace, pid, startTime, store }: OwnerProcess, number: number): string {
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
