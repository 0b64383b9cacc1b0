/**
 * Where the names of new blocks come from. Collection looks at a generation only once it is closed, so nothing that is
 * being uploaded is taken for left over.
 */
import type { Clock, Generation, Timer } from '../../base/index.ts';
import type { BlockStore } from '../../blocker/index.ts';

/** The owner of the table has them, and gives them out a few at a time. */
export interface BlockNames {
  /**
   * A generation in which nobody else writes. It stays open until it is released, or until the owner takes this process
   * for dead: it refuses commits then.
   */
  take(): Promise<Generation>;
  /** No upload under way has a name of it any more. */
  release(generation: Generation): void;
}

/** Names of one upload: blocks of a generation from `first` on. */
export interface UploadNames {
  readonly generation: Generation;
  readonly first: number;
  /** Called once, when the upload is over; `isRefused` when its generation was closed before. */
  end(isRefused: boolean): void;
}

/** After that, small files are named by another generation, so that those which were deleted are collected. */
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

/** Gives each large upload a generation of its own, from 0 on, and lets small ones share one. */
export class NameStock {
  private readonly names: BlockNames;
  private readonly clock: Clock;
  private readonly uploads: BlockStore['uploads'];
  private shared: Promise<Shared> | null = null;
  private timer: Timer | null = null;

  constructor(names: BlockNames, clock: Clock, uploads?: BlockStore['uploads']) {
    this.uploads = uploads;
    this.names = names;
    this.clock = clock;
  }

  /** For all blocks of an upload. With null there are many, or nobody knows how many. */
  async take(count: number | null): Promise<UploadNames> {
    if (count === null) {
      const generation = await this.names.take();
      return { generation, first: 0, end: () => this.names.release(generation) };
    }
    let shared = await this.current();
    // It may have come to its end while this waited.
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
