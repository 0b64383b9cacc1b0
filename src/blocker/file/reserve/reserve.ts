/**
 * Space that the store allocates in advance, so that takeover, deletion and garbage collection work on a full file
 * system, whatever has filled it.
 *
 * Metadata writes release pieces as they need them (`files.ts`). The missing pieces are the deficit, which
 * counts as used space: guests and uploads get no free space until it covers the deficit, and the data processes
 * recreate the pieces. The directory is the only shared state.
 */
import { randomBytes } from 'node:crypto';
import { mkdir, readdir, rm, stat, statfs, writeFile } from 'node:fs/promises';
import { promisify } from 'node:util';
import {
  type Clock,
  CoalescedRuns,
  isOutOfSpace,
  isSystemError,
  type Log,
  SerialQueue,
  type Timer,
  withTimeout,
} from '../../../base/index.ts';
import type { IndexReserve } from '../../store.ts';
import { headroomBytes, headroomObjects, type SpaceMeasurement } from '../../upload-gate.ts';
import { RESERVE } from '../layout.ts';
import { pieceBytes, piecePath, piecesAmong, piecesFor, releasePiece, releasePieceLater } from './pieces.ts';

const MIB = 2 ** 20;
const GIB = 2 ** 30;
const MAX_INDEX_BYTES = 4 * GIB;
/**
 * `index.<bytes>` is an empty file. Its name is the amount that a checkpoint or a takeover of the object index may
 * write.
 */
const INDEX = /^index\.(\d+)$/;
/**
 * An empty file that exists once any journal has exceeded `SHORT_JOURNAL_BYTES`. Until then a large store keeps only a
 * small reserve.
 */
const LONG_JOURNALS = 'long-journals';
const SHORT_JOURNAL_BYTES = 64 << 10;
/** Restoring leaves this much free, so that it does not take back what a metadata write has just released. */
const SLACK_BYTES = 64 << 10;
const SLACK_INODES = 16;
/** With less available space than this, each guest write is checked against a new measurement. */
const TIGHT_BYTES = MIB;
const CHECK_MS = 1000;
const CHECK_WHILE_TIGHT_MS = 250;
/** How long a starting node waits for the reserve. */
const START_WAIT_MS = 2000;
/** The `statfs` types of Btrfs and ZFS. */
const COPY_ON_WRITE_TYPES = [0x9123_683e, 0x2fc1_2fc1];

/**
 * The kinds of write that can run out of space. Data releases no piece. Fences and pages must leave some pieces for
 * logs, without which no volume could be opened.
 */
export type ReserveUse = 'log' | 'fence' | 'page' | 'data';

export interface FileSpace extends SpaceMeasurement {
  /** The space available to guests: free space beyond the deficit. */
  readonly availableBytes: number;
}

interface ReserveState extends FileSpace {
  readonly capacityBytes: number;
  readonly freeBytes: number;
  readonly freeInodes: number;
  /** The file names in the reserve directory. */
  readonly names: readonly string[];
  /** Piece numbers, ascending. */
  readonly missing: readonly number[];
  readonly surplus: readonly number[];
}

export class Reserve implements IndexReserve {
  /** While true, guest writes must call `admitsGrowth`. */
  isTight = false;
  /** False if the file system copies on write, so that every write is growth. Valid after a measurement. */
  overwritesInPlace = true;
  private readonly directory: string;
  private readonly clock: Clock;
  private readonly log: Log;
  private state: ReserveState | null = null;
  private readonly measurements = new CoalescedRuns(() => this.measureNow());
  private readonly restores = new CoalescedRuns(() => this.restoreNow());
  private readonly fences = new SerialQueue();
  private timer: Timer | null = null;
  private freedBytes = 0;
  private isMaintained = false;
  private hasLongJournals = false;
  /** A write has failed for lack of space since the reserve was last complete. */
  private wasFull = false;
  /** The last restore failed for lack of space, although the file system reported enough. */
  private isRestoreRefused = false;

  constructor(directory: string, clock: Clock, log: Log) {
    this.directory = directory;
    this.clock = clock;
    this.log = log;
  }

  /** Creates the reserve as far as there is space, and restores it until `close`. */
  async maintain(): Promise<void> {
    this.isMaintained = true;
    const first = this.removeTornPieces().then(() => this.check());
    await withTimeout(first, START_WAIT_MS, this.clock).catch(() => {
      // It continues in the background.
    });
  }

  async close(): Promise<void> {
    this.isMaintained = false;
    this.timer?.cancel();
    await this.restores.inFlight;
  }

  /** Returns false if no piece is left for that use. */
  release(use: ReserveUse): boolean {
    this.recordFull();
    return use !== 'data' && releasePiece(this.directory, this.piecesKeptFrom(use));
  }

  async releaseLater(use: ReserveUse): Promise<boolean> {
    this.recordFull();
    return use !== 'data' && releasePieceLater(this.directory, this.piecesKeptFrom(use));
  }

  private recordFull(): void {
    this.isTight = true;
    this.wasFull = true;
  }

  private piecesKeptFrom(use: Exclude<ReserveUse, 'data'>): number {
    const capacityBytes = this.state?.capacityBytes ?? 0;
    const keptBytes = { log: 0, fence: capacityBytes / 128, page: capacityBytes / 24 }[use];
    return piecesFor(Math.min(keptBytes, minReserveBytes(this.hasLongJournals) / 2));
  }

  /** Records a journal length that a takeover would have to copy. */
  recordJournal(lengthBytes: number): void {
    if (lengthBytes > SHORT_JOURNAL_BYTES) this.hasLongJournals = true;
  }

  async space(): Promise<FileSpace> {
    return this.measure();
  }

  async allocatedBytes(): Promise<number> {
    return bytesOf(piecesAmong(await this.names()));
  }

  /** Returns true if a takeover can write this many bytes, with all pieces released. */
  async fitsTakeover(bytes: number): Promise<boolean> {
    const { freeBytes, freeInodes, names } = await this.measure();
    const pieces = piecesAmong(names);
    return freeBytes + bytesOf(pieces) >= bytes && freeInodes + pieces.length >= SLACK_INODES;
  }

  /**
   * Returns true if a guest may allocate this many bytes. Without a deficit the file system decides, because its
   * accounting is exact.
   */
  async admitsGrowth(bytes: number): Promise<boolean> {
    const { missing, availableBytes } = await this.measure();
    if (missing.length === 0) return true;
    if (availableBytes < bytes) return false;
    if (!this.wasFull) return true;
    // A disk quota may not show in the measurement. Only writing the missing pieces proves that there is space.
    await this.restore();
    return !this.isRestoreRefused;
  }

  /** True if all free inodes belong to the reserve, as of the last measurement. */
  get lacksInodes(): boolean {
    return this.state !== null && this.state.missing.length > 0 && this.state.freeInodes <= this.state.missing.length;
  }

  /**
   * A fence copies a block. When space is short, fences run one at a time, because the reserve may fit only one copy.
   */
  fencing<Result>(fence: () => Promise<Result>): Promise<Result> {
    return this.isTight ? this.fences.run(fence) : fence();
  }

  /**
   * Writes missing pieces, as far as there is space. `freedBytes` were just deleted: they may be among the blocks that
   * only root can use. Never rejects.
   */
  async restore(freedBytes = 0): Promise<void> {
    this.freedBytes += freedBytes;
    if (this.isMaintained) await this.restores.run();
  }

  get journalLimitBytes(): number {
    return (this.state?.capacityBytes ?? Number.POSITIVE_INFINITY) / 48;
  }

  async reserveForIndex(bytes: number): Promise<void> {
    const home = `${this.directory}/${RESERVE}`;
    const name = `index.${Math.min(Math.ceil(bytes), MAX_INDEX_BYTES)}`;
    const others = (await readdir(home)).filter((other) => INDEX.test(other) && other !== name);
    await writeFile(`${home}/${name}`, '', { mode: 0o600 });
    for (const other of others) await rm(`${home}/${other}`, { force: true });
  }

  private async check(): Promise<void> {
    await this.restore();
    if (this.isMaintained)
      this.timer = this.clock.setTimer(this.isTight ? CHECK_WHILE_TIGHT_MS : CHECK_MS, () => void this.check());
  }

  private async measure(): Promise<ReserveState> {
    await this.measurements.run();
    return this.state as ReserveState;
  }

  private async measureNow(): Promise<void> {
    // In this order, a piece that is released between the two calls counts both as present and as free space, but only
    // until the next measurement.
    const names = await this.names();
    this.hasLongJournals ||= names.includes(LONG_JOURNALS);
    const counts = await statfs(this.directory);
    this.overwritesInPlace = !COPY_ON_WRITE_TYPES.includes(counts.type);
    this.state = reserveState(counts, names, this.hasLongJournals);
    const { availableBytes, missing, freeBytes } = this.state;
    if (missing.length === 0) this.wasFull = false;
    // With a deficit, guests could write all free space before the next check.
    this.isTight = this.wasFull || availableBytes < TIGHT_BYTES || (missing.length > 0 && freeBytes < GIB);
  }

  private async names(): Promise<string[]> {
    try {
      return await readdir(`${this.directory}/${RESERVE}`);
    } catch (error) {
      if (isSystemError(error, 'ENOENT')) return [];
      throw error;
    }
  }

  private async restoreNow(): Promise<void> {
    try {
      const { missing, surplus, names, ...free } = await this.measure();
      let { freeInodes } = free;
      let freeBytes = Math.max(free.freeBytes, this.freedBytes);
      this.freedBytes = 0;
      for (const number of surplus) await rm(piecePath(this.directory, number), { force: true });
      for (const number of missing) {
        freeBytes -= pieceBytes(number);
        freeInodes--;
        if (freeBytes < SLACK_BYTES || freeInodes < SLACK_INODES || !this.isMaintained) break;
        await this.writePiece(number);
      }
      if (this.hasLongJournals && !names.includes(LONG_JOURNALS))
        await writeFile(`${this.directory}/${RESERVE}/${LONG_JOURNALS}`, '', { mode: 0o600 });
      if (missing.length > 0) await this.measure();
      this.isRestoreRefused = false;
    } catch (error) {
      this.isRestoreRefused = isOutOfSpace(error);
      if (this.isRestoreRefused) this.wasFull = true;
      else this.log.debug({ error: String(error) }, 'restoring the reserve failed; the next check tries again');
    }
  }

  private async writePiece(number: number): Promise<void> {
    const path = piecePath(this.directory, number);
    try {
      // Not recursive: a store that has been unmounted must not be created again.
      if (number === 0) await mkdir(`${this.directory}/${RESERVE}`, { mode: 0o700 }).catch(ignoreExisting);
      await writeFile(path, await promisify(randomBytes)(pieceBytes(number)), { mode: 0o600, flag: 'wx' }).catch(
        ignoreExisting,
      );
    } catch (error) {
      await rm(path, { force: true });
      throw error;
    }
  }

  /** Pieces are not synced, so a crash can leave short ones. */
  private async removeTornPieces(): Promise<void> {
    try {
      for (const number of piecesAmong(await this.names())) {
        const path = piecePath(this.directory, number);
        if ((await stat(path)).size < pieceBytes(number)) await rm(path, { force: true });
      }
    } catch (error) {
      this.log.debug({ error: String(error) }, 'checking the reserve failed');
    }
  }
}

/** Ignores EEXIST: another process created the file first. */
function ignoreExisting(error: NodeJS.ErrnoException): void {
  if (!isSystemError(error, 'EEXIST')) throw error;
}

type FileSystemCounts = Readonly<Record<'bsize' | 'blocks' | 'bfree' | 'bavail' | 'files' | 'ffree', number>>;

function reserveState(
  { bsize, blocks, bfree, bavail, files, ffree }: FileSystemCounts,
  names: readonly string[],
  hasLongJournals: boolean,
): ReserveState {
  const [usedBytes, freeBytes] = [(blocks - bfree) * bsize, bavail * bsize];
  // Some file systems do not count inodes, or blocks.
  const freeInodes = files === 0 ? Number.POSITIVE_INFINITY : ffree;
  const capacityBytes = usedBytes + freeBytes;
  const present = new Set(piecesAmong(names));
  const baseBytes = baseReserveBytes(capacityBytes, freeBytes + bytesOf([...present]), hasLongJournals);
  const indexBytes = Math.max(0, ...names.map((name) => Number(INDEX.exec(name)?.[1] ?? 0) - baseBytes / 4));
  const count = piecesFor(baseBytes + Math.min(indexBytes, MAX_INDEX_BYTES));
  const missing = Array.from({ length: count }, (_, number) => number).filter((number) => !present.has(number));
  const availableBytes = freeInodes > missing.length ? Math.max(0, freeBytes - bytesOf(missing)) : 0;
  // A checkpoint of the index must not use the headroom of guests either.
  const spareBytes =
    freeInodes - missing.length < headroomObjects(files)
      ? -1
      : availableBytes - headroomBytes(capacityBytes) - indexBytes;
  // One surplus piece is tolerated, so that the size does not oscillate.
  const surplus = [...present].filter((number) => number > count);
  return { capacityBytes, usedBytes, freeBytes, freeInodes, availableBytes, spareBytes, names, missing, surplus };
}

/**
 * A small store reserves a twelfth of its capacity. A large one reserves the minimum until less than 4 GiB are unused,
 * and then up to 256 MiB.
 */
function baseReserveBytes(capacityBytes: number, unusedBytes: number, hasLongJournals: boolean): number {
  return Math.min(capacityBytes / 12, Math.max(minReserveBytes(hasLongJournals), (4 * GIB - unusedBytes) / 16));
}

function minReserveBytes(hasLongJournals: boolean): number {
  return hasLongJournals ? 8 * MIB : MIB / 2;
}

function bytesOf(pieces: readonly number[]): number {
  return pieces.reduce((sum, number) => sum + pieceBytes(number), 0);
}
