/**
 * Tracks the blocks that were fenced under the current ownership, and fences the rest in the background: every block
 * that a previous owner may still be writing, until none is left. Only then may a snapshot be taken. The scan pauses
 * and resumes with the admission of I/O. It also continues at the next owner, because a handover passes on the unclean
 * generations.
 *
 * The scan acts as another client of the volume: a zero-length read loads the block, which fences it first. The
 * volume's normal I/O path therefore handles ordering with guest I/O, drains and the loss of the ownership.
 */
import { ArchipelagoError, type Clock, type Log, type Timer } from '../../base/index.ts';
import { END, MISSING, type OpenMap, PARTIAL, type PagedTree } from '../../mapper/index.ts';
import { IO_READ, VolumeIo } from '../device.ts';

/** Concurrent fence operations: normally, and while a caller waits for the scan to finish. */
const PARALLEL = 2;
const HURRIED_PARALLEL = 16;
/**
 * The minimum pause between batches. The pause is also at least as long as the batch took, which leaves half of the
 * disk time to the guest.
 */
const REST_MS = 10;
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
  readonly admits: boolean;
  submit(io: VolumeIo): void;
}

export interface FenceOptions {
  readonly clock: Clock;
  readonly log: Log;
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
  private running = false;
  private ended = false;
  private waiters: Waiter[] = [];
  private rest: { readonly wake: () => void } | null = null;

  constructor(volume: WalkedVolume, options: FenceOptions) {
    this.volume = volume;
    this.options = options;
  }

  has(index: number): boolean {
    return index < this.position || this.ahead.has(index);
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
      const beganMs = options.clock.nowMs();
      let restMs = 0;
      try {
        const fenced = await this.step();
        if (fenced > 0) restMs = Math.max(REST_MS, options.clock.nowMs() - beganMs);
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

  /** Fences the next batch, or records that no block is left. Returns the size of the batch. */
  private async step(): Promise<number> {
    const { volume } = this;
    const limit = this.waiters.length > 0 ? HURRIED_PARALLEL : PARALLEL;
    const batch: number[] = [];
    let next = this.position;
    for (let examined = 0; examined < ENTRIES_PER_STEP && batch.length < limit; examined++) {
      const index = await volume.pages.nextAllocated(next);
      if (index === END) {
        await this.fenceAll(batch);
        if (volume.admits && !this.ended) await volume.map.recordFenced();
        return batch.length;
      }
      if (this.isNeeded(index)) batch.push(index);
      next = index + 1;
    }
    await this.fenceAll(batch);
    this.position = next;
    return batch.length;
  }

  private isNeeded(index: number): boolean {
    const { map, pages } = this.volume;
    if (this.has(index)) return false;
    const generation = pages.generationOf(index);
    // The page was evicted. The fence I/O reloads it, and fences the block only if necessary.
    if (generation === MISSING) return true;
    return map.isUnclean(
      generation === PARTIAL ? pages.partial(index).generation : (generation as Parameters<OpenMap['isUnclean']>[0]),
    );
  }

  private async fenceAll(batch: readonly number[]): Promise<void> {
    const results = await Promise.all(batch.map((index) => this.fence(index)));
    for (const error of results) if (error !== null) throw error;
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
