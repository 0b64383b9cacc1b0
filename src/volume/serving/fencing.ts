/**
 * Tracks the blocks that were fenced under the current ownership, and fences the rest in the background: every block
 * that a previous owner may still be writing, until none is left. Only then may a snapshot be taken. The scan pauses
 * and resumes with the admission of I/O. It covers only the unfenced regions, and records its position in the log, so
 * that any later owner continues from there.
 *
 * The scan acts as another client of the volume: a zero-length read loads the block, which fences it first. The
 * volume's normal I/O path therefore handles ordering with guest I/O, drains and the loss of the ownership.
 */
import { ArchipelagoError, type Clock, type Log, type Timer } from '../../base/index.ts';
import { countBlocks, END, hasBlock, MISSING, nextBlock, type OpenMap, type PagedTree } from '../../mapper/index.ts';
import { IO_READ, VolumeIo } from '../device.ts';
import { FencePacer, type FenceTurn } from './fence-pacer.ts';

/** Concurrent fence operations: normally, and while a caller waits for the scan to finish. */
const PARALLEL = 2;
const HURRIED_PARALLEL = 16;
/** The scan records its position after this many fences. A later owner repeats at most that many. */
const FENCES_PER_RECORD = 16;
/** Delay before a failed fence is retried, for example on a full disk. */
const RETRY_MS = 5000;
/** Maximum number of fenced blocks that are tracked ahead of the scan. */
const MAX_AHEAD = 65_536;
/** Entries examined in one step. */
const ENTRIES_PER_STEP = 512;

export interface WalkedVolume {
  readonly map: OpenMap;
  readonly pages: PagedTree;
  readonly blockSizeBytes: number;
  readonly sizeBytes: number;
  readonly admits: boolean;
  submit(io: VolumeIo): void;
}

export interface FenceOptions {
  readonly clock: Clock;
  readonly log: Log;
  /** The process-wide pacer. Without it, the volume has one of its own. */
  readonly pacer?: FencePacer | undefined;
}

class FenceIo extends VolumeIo {
  private readonly ended: (error: ArchipelagoError | null) => void;

  constructor(offset: number, ended: (error: ArchipelagoError | null) => void) {
    super();
    this.kind = IO_READ;
    this.offset = offset;
    this.ended = ended;
  }

  override done(error: ArchipelagoError | null): void {
    this.ended(error);
  }

  override moved(): boolean {
    this.ended(movedAway());
    return true;
  }
}

function movedAway(): ArchipelagoError {
  return new ArchipelagoError('stale-epoch', 'the volume has a new owner', { hint: 'try again' });
}

/** Ends a step of the scan while no I/O is admitted. It is no failure: admission may have resumed since. */
const INTERRUPTED = movedAway();

interface Waiter {
  resolve(): void;
  reject(error: ArchipelagoError): void;
}

export class BlockFencer {
  private readonly volume: WalkedVolume;
  private readonly options: FenceOptions;
  /**
   * Blocks ahead of the scan that were fenced on first use. A block dropped from this set is fenced again, which is
   * harmless.
   */
  private readonly ahead = new Set<number>();
  /** All blocks below this index are fenced. */
  private position = 0;
  private unrecordedFences = 0;
  private readonly pacer: FencePacer;
  private running = false;
  private ended = false;
  private waiters: Waiter[] = [];
  private rest: { readonly wake: () => void } | null = null;

  constructor(volume: WalkedVolume, options: FenceOptions) {
    this.volume = volume;
    this.options = options;
    this.pacer = options.pacer ?? new FencePacer(options.clock);
  }

  /** Returns true if no previous owner can change the block's object. */
  has(index: number): boolean {
    return index < this.position || this.ahead.has(index) || !hasBlock(this.volume.map.regions.unfenced, index);
  }

  /** An upper bound of the blocks that the scan has yet to fence. It is 0 only once a snapshot need not wait. */
  get remainingBlocks(): number {
    const { map, pages, sizeBytes, blockSizeBytes } = this.volume;
    if (!map.hasUnclean) return 0;
    const inRegions = countBlocks(map.regions.unfenced, this.position, Math.ceil(sizeBytes / blockSizeBytes));
    return Math.max(1, Math.min(inRegions, pages.blocks));
  }

  add(index: number): void {
    if (this.ahead.size >= MAX_AHEAD) this.ahead.clear();
    this.ahead.add(index);
  }

  /** Starts or resumes the scan when I/O is admitted. */
  start(): void {
    if (this.running || this.ended) return;
    this.running = true;
    void this.run();
  }

  /** Stops the scan when the ownership has ended. */
  end(): void {
    this.ended = true;
    this.rest?.wake();
    this.notify(movedAway());
  }

  /**
   * Speeds up the scan, and resolves when no generation is unclean. Rejects if fencing fails or the ownership ends
   * first.
   */
  finish(): Promise<void> {
    if (!this.volume.map.hasUnclean) return Promise.resolve();
    if (this.ended) return Promise.reject(movedAway());
    return new Promise((resolve, reject) => {
      this.waiters.push({ resolve, reject });
      this.rest?.wake();
    });
  }

  private async run(): Promise<void> {
    const { volume, options } = this;
    while (volume.admits && !this.ended && volume.map.hasUnclean) {
      let restMs = 0;
      try {
        await this.step();
      } catch (error) {
        if (error === INTERRUPTED) continue;
        const failure = ArchipelagoError.from(error, 'fencing');
        if (failure.code === 'stale-epoch' && (this.ended || !volume.admits)) break;
        options.log.warn(
          { code: failure.code, error: failure.message, block: this.position },
          'fencing a block failed; retrying',
        );
        this.notify(failure);
        restMs = RETRY_MS;
      }
      await this.pause(restMs);
    }
    this.running = false;
    if (!volume.map.hasUnclean) this.notify(null);
    // I/O was admitted again while the last step was ending.
    else if (volume.admits && !this.ended) this.start();
  }

  /** Fences the next batch, or records that no block is left. */
  private async step(): Promise<void> {
    const { volume } = this;
    const { map } = volume;
    const limit = this.waiters.length > 0 ? HURRIED_PARALLEL : PARALLEL;
    const batch: number[] = [];
    let next = this.position;
    for (let examined = 0; examined < ENTRIES_PER_STEP && batch.length < limit; examined++) {
      const from = nextBlock(map.regions.unfenced, next);
      const index = from === null ? END : await volume.pages.nextAllocated(from);
      if (index === END) {
        await this.fenceAll(batch);
        if (volume.admits && !this.ended) await map.recordFenced();
        return;
      }
      if (this.isNeeded(index)) batch.push(index);
      next = index + 1;
    }
    await this.fenceAll(batch);
    this.position = next;
    this.unrecordedFences += batch.length;
    if (this.unrecordedFences < FENCES_PER_RECORD || !volume.admits || this.ended) return;
    this.unrecordedFences = 0;
    await map.recordChange({ kind: 'fencedBelow', index: next });
  }

  private isNeeded(index: number): boolean {
    const { map, pages } = this.volume;
    if (this.has(index)) return false;
    // The page was evicted. The fence I/O reloads it, and fences the block only if necessary.
    if (pages.generationOf(index) === MISSING) return true;
    const entry = pages.entryOf(index);
    return entry !== null && map.isUnclean(entry.sources[0].generation);
  }

  private async fenceAll(batch: readonly number[]): Promise<void> {
    if (batch.length === 0) return;
    const done = await this.awaitTurn();
    const results = await Promise.all(batch.map((index) => this.fence(index)));
    done?.();
    for (const error of results) if (error !== null) throw error;
  }

  /** Resolves to the function that ends the turn, or to null if the scan is not paced because a caller waits for it. */
  private awaitTurn(): Promise<(() => void) | null> {
    if (this.waiters.length > 0 || this.ended) return Promise.resolve(null);
    return new Promise((resolve) => {
      const turn: FenceTurn = (done) => {
        this.rest = null;
        resolve(done);
      };
      const wake = (): void => {
        this.pacer.cancel(turn);
        this.rest = null;
        resolve(null);
      };
      this.rest = { wake };
      this.pacer.request(turn);
    });
  }

  private fence(index: number): Promise<ArchipelagoError | null> {
    const { volume, options } = this;
    if (!volume.admits || this.ended) return Promise.resolve(INTERRUPTED);
    return new Promise((resolve) => {
      const ended = (error: ArchipelagoError | null): void => {
        if (error?.code === 'corrupt') {
          // The block is lost whether or not it is fenced, and reads of it fail. It must not prevent snapshots of the
          // rest of the volume.
          options.log.error({ block: index, error: error.message }, 'cannot fence a damaged block');
          resolve(null);
        } else resolve(error);
      };
      volume.submit(new FenceIo(index * volume.blockSizeBytes, ended));
    });
  }

  private notify(error: ArchipelagoError | null): void {
    const waiters = this.waiters;
    this.waiters = [];
    for (const waiter of waiters) {
      if (error === null) waiter.resolve();
      else waiter.reject(error);
    }
  }

  /** Waits for at least one event loop iteration, so that a scan over cached pages does not block other work. */
  private pause(delayMs: number): Promise<void> {
    return new Promise((resolve) => {
      const wake = (): void => {
        timer.cancel();
        this.rest = null;
        resolve();
      };
      const timer: Timer = this.options.clock.setTimer(this.waiters.length > 0 ? 0 : delayMs, wake);
      this.rest = { wake };
    });
  }
}
