/**
 * Allocates the ids of new blocks. GC examines a generation only after it is closed, so it never takes the blocks of an
 * upload in flight for garbage.
 */
import type { Clock, Generation, Timer } from '../../base/index.ts';
import type { BlockStore } from '../../blocker/index.ts';

/** Supplies generations, which the owner of the object index issues. */
export interface GenerationSource {
  /**
   * Returns a generation for the caller's exclusive use. It stays open until it is released, or until the owner
   * considers this process dead. The owner refuses its commits after that.
   */
  take(): Promise<Generation>;
  /** Must be called only when no upload in flight uses the generation. */
  release(generation: Generation): void;
}

/** The block ids of one upload: those of a generation from index `first` on. */
export interface BlockIdRange {
  readonly generation: Generation;
  readonly first: number;
  /** Must be called once, when the upload has ended. `isRefused` means that its generation had been closed. */
  end(isRefused: boolean): void;
}

/** After this time small objects move to a new generation, so that GC can free the deleted ones. */
const SHARED_MS = 60_000;
/**
 * How often free space is checked meanwhile. If it is scarce, the generation ends at once: deleting a new object must
 * free its blocks.
 */
const CHECK_SPACE_MS = 500;

interface Shared {
  readonly generation: Generation;
  next: number;
  users: number;
  isOver: boolean;
}

/** Gives each large upload its own generation, starting at index 0. Small uploads share one. It serves one class. */
export class BlockIdAllocator {
  private readonly names: GenerationSource;
  private readonly clock: Clock;
  private readonly uploads: BlockStore['uploads'];
  private shared: Promise<Shared> | null = null;
  private timer: Timer | null = null;

  constructor(names: GenerationSource, clock: Clock, uploads?: BlockStore['uploads']) {
    this.uploads = uploads;
    this.names = names;
    this.clock = clock;
  }

  /** Reserves ids for `count` blocks. Null means many, or an unknown number. */
  async take(count: number | null): Promise<BlockIdRange> {
    if (count === null) {
      const generation = await this.names.take();
      return { generation, first: 0, end: () => this.names.release(generation) };
    }
    let shared = await this.current();
    // The generation may have been retired during the wait.
    while (shared.isOver) shared = await this.current();
    const { generation, next: first } = shared;
    shared.next += count;
    shared.users++;
    return {
      generation,
      first,
      end: (isRefused) => {
        shared.users--;
        if (isRefused && !shared.isOver) this.retire(shared);
        else this.releaseUnused(shared);
      },
    };
  }

  /** Ends the generation of small uploads early. It is released once its uploads in flight have ended. */
  async retireShared(): Promise<void> {
    const shared = await this.shared;
    if (shared?.isOver === false) this.retire(shared);
  }

  private current(): Promise<Shared> {
    this.shared ??= this.begin().catch((error: unknown) => {
      this.shared = null;
      throw error;
    });
    return this.shared;
  }

  private async begin(): Promise<Shared> {
    const shared = { generation: await this.names.take(), next: 0, users: 0, isOver: false };
    this.timer = this.clock.setTimer(SHARED_MS, () => this.retire(shared));
    this.retireWhenScarce(shared);
    return shared;
  }

  private retireWhenScarce(shared: Shared): void {
    const { uploads } = this;
    if (uploads === undefined) return;
    const check = async () => {
      await uploads.refresh();
      if (shared.isOver) return;
      if (uploads.isScarce) this.retire(shared);
      else this.retireWhenScarce(shared);
    };
    this.clock.setTimer(CHECK_SPACE_MS, () => void check());
  }

  private retire(shared: Shared): void {
    this.timer?.cancel();
    shared.isOver = true;
    this.shared = null;
    this.releaseUnused(shared);
  }

  private releaseUnused({ isOver, users, generation }: Shared): void {
    if (isOver && users === 0) this.names.release(generation);
  }
}
