/**
 * The second phase of a shrink: drops the data beyond the new end, and then clears the record's `zeroFromBytes`. Until
 * then the registry refuses to grow or snapshot the volume. No client can reach that data, so I/O continues meanwhile.
 */
import { ArchipelagoError, AssertionFailure, nextTurn, type Timer } from '../../base/index.ts';
import { END } from '../../mapper/index.ts';
import type { VolumeContext } from '../context.ts';
import type { ServedVolume } from '../serving/served-volume.ts';
import { trimLiveBlocks, zeroTail } from '../serving/truncation.ts';
import type { Volume } from '../volume.ts';

const RETRY_MS = 2000;
/** How long a command waits for trims. GC frees the remaining blocks after the next snapshot or release. */
const TRIM_WAIT_MS = 10_000;

/** How far one ownership has come with one shrink. */
interface Progress {
  readonly served: ServedVolume;
  readonly zeroFromBytes: number;
  /** The next block to trim, or `END`. */
  nextBlock: number;
  isTruncated: boolean;
}

export class ShrinkFinisher {
  private readonly context: VolumeContext;
  private readonly volume: Volume;
  private progress: Progress | null = null;
  private isRunning = false;
  private retryTimer: Timer | null = null;
  private loggedCode: string | null = null;

  constructor(context: VolumeContext, volume: Volume) {
    this.context = context;
    this.volume = volume;
  }

  get isPending(): boolean {
    return this.volume.record.zeroFromBytes !== null;
  }

  /** Finishes a pending shrink in the background, with retries for as long as this process serves the volume. */
  start(): void {
    if (this.isRunning || this.retryTimer !== null) return;
    if (this.isPending && this.volume.served !== null) void this.run();
    else this.progress = null;
  }

  private async run(): Promise<void> {
    const { clock, log } = this.context;
    this.isRunning = true;
    try {
      await this.finish(Number.POSITIVE_INFINITY);
      this.loggedCode = null;
    } catch (error) {
      if (!(error instanceof ArchipelagoError)) throw error;
      const { code, message } = error;
      if (code !== this.loggedCode && code !== 'stale-epoch')
        log.warn({ volume: this.volume.record.id, code, error: message }, 'cannot finish a shrink yet; retrying');
      this.loggedCode = code;
      this.retryTimer = clock.setTimer(RETRY_MS, () => {
        this.retryTimer = null;
        this.start();
      });
    }
    this.isRunning = false;
    this.start();
  }

  /**
   * Resolves when no shrink is pending, and rejects at the first failure. Concurrent calls share their progress. Each
   * step is an exclusive operation of its own, so that a handover need not wait. The caller must not be in one.
   */
  async finish(trimMs = TRIM_WAIT_MS): Promise<void> {
    const trimUntilMs = this.context.clock.nowMs() + trimMs;
    try {
      while (this.isPending) await this.volume.exclusively(() => this.step(trimUntilMs));
    } catch (cause) {
      if (cause instanceof AssertionFailure) throw cause;
      const { code, message, hint } = ArchipelagoError.from(cause, 'dropping data');
      throw new ArchipelagoError(
        code,
        `volume '${this.volume.record.name}' was shrunk, and its old data cannot be dropped yet: ${message}`,
        { cause, hint: hint ?? 'its owner keeps retrying; try again later' },
      );
    }
  }

  private async step(trimUntilMs: number): Promise<void> {
    const { volume } = this;
    const { served } = volume;
    const { id, zeroFromBytes, blockSizeBytes, owner } = volume.record;
    if (zeroFromBytes === null) return;
    if (!served?.admits || served.epoch !== owner?.epoch || volume.removed)
      throw new ArchipelagoError('stale-epoch', `node ${this.context.node} no longer serves it`, { hint: 'try again' });
    const firstDropped = Math.ceil(zeroFromBytes / blockSizeBytes);
    if (this.progress?.served !== served || this.progress.zeroFromBytes !== zeroFromBytes)
      this.progress = { served, zeroFromBytes, nextBlock: firstDropped, isTruncated: false };
    const { progress } = this;
    if (this.context.clock.nowMs() >= trimUntilMs) progress.nextBlock = END;
    if (progress.nextBlock !== END) {
      progress.nextBlock = await trimLiveBlocks(served, progress.nextBlock);
      // A store may complete a batch synchronously, and guest I/O must run in between.
      if (progress.nextBlock !== END) await nextTurn();
    } else if (!progress.isTruncated) {
      await volume.whileStopped(served, () => served.dropBlocksFrom(firstDropped));
      progress.isTruncated = true;
    } else {
      await zeroTail(served);
      // A later shrink may have the same size.
      this.progress = null;
      const { epoch } = served;
      await this.context.registry.propose<'clearZeroFrom'>({ type: 'clearZeroFrom', id, epoch, zeroFromBytes });
    }
  }
}
