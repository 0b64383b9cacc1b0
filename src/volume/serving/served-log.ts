/**
 * The write log of a served volume: takes its share of the node's budget while the volume has small writes, and drains
 * for the operations that need a map with all data.
 */
import { ArchipelagoError, BufferPool, type Clock, DEFAULT_CLASS, type Log, nextTurn } from '../../base/index.ts';
import type { RecordCipher, SlotStore } from '../../blocker/index.ts';
import type { OpenMap } from '../../mapper/index.ts';
import type { VolumeRecord } from '../../registry/index.ts';
import type { VolumeIo } from '../device.ts';
import type { BudgetedLog, LogBudget } from '../write-log/budget.ts';
import type { Range } from '../write-log/frames.ts';
import { WriteLog } from '../write-log/write-log.ts';
import { notServedNow } from './allocation.ts';
import { type BlocksBelow, LoggedVolume } from './logged-volume.ts';
import type { Responses } from './responses.ts';

/** A volume keeps its share for this long after a small write, and an operation that has drained it keeps it off. */
const HOLD_MS = 5000;
/** A write-home that is in flight for this long counts as stalled. */
const STALLED_MS = 5000;

const buffers = new BufferPool();

export interface ServedLogOptions {
  /** Without it, the log is only replayed. */
  readonly budget: LogBudget | undefined;
  /** Returns the storage class in which the volume writes now. */
  readonly className?: () => string;
  readonly clock: Clock;
  readonly log: Log;
}

export class ServedLog implements BudgetedLog {
  readonly blockSizeBytes: number;
  private readonly core: WriteLog;
  private readonly below: LoggedVolume;
  private readonly map: OpenMap;
  private readonly options: ServedLogOptions;
  /** Set by each small write, and cleared by `poll`. */
  private hasWritten = false;
  private lastWriteMs = Number.NEGATIVE_INFINITY;
  private suspendedUntilMs = Number.NEGATIVE_INFINITY;
  private suspensions = 0;
  private wantsShare = false;
  private isStopped = false;
  /** The oldest write-home in flight at the last poll, and the first poll that found it. */
  private oldestHome: object | undefined;
  private oldestHomeSinceMs = 0;
  private isStalled = false;

  constructor(
    volume: BlocksBelow,
    responses: Responses,
    store: { readonly slots: SlotStore; readonly cipher: RecordCipher | undefined },
    options: ServedLogOptions,
  ) {
    const { map } = volume;
    this.map = map;
    this.blockSizeBytes = volume.blockSizeBytes;
    this.options = options;
    this.below = new LoggedVolume(volume, responses);
    this.core = new WriteLog({
      logId: map.store.volume,
      epoch: map.store.epoch,
      blockSizeBytes: volume.blockSizeBytes,
      isErasureCoded: () => options.budget?.isErasureCoded(this.className) === true,
      store: store.slots,
      cipher: store.cipher,
      below: this.below,
      pool: buffers,
      clock: options.clock,
      later: (run) => void nextTurn().then(run),
      ...(options.budget && { counters: options.budget.counters }),
      onStopped: (error) => {
        this.isStopped = true;
        options.budget?.remove(this);
        this.below.resumeHomes();
        if (responses.revoked) return;
        map.fail(error);
        responses.onFailed?.();
      },
    });
  }

  /**
   * Replays the log. It must succeed before the volume admits I/O. `recorded` is the registry's `logEnd` from before
   * this ownership; null means that an operator has accepted a loss.
   */
  async takeOver(recorded: VolumeRecord['logEnd']): Promise<void> {
    const { clock, log, budget } = this.options;
    const beganMs = clock.nowMs();
    const { frames, damage } = await this.core.takeOver(recorded?.frames ?? 0, recorded === null);
    const { heldBytes } = this;
    if (heldBytes > 0)
      log.info({ frames, heldBytes, replayMs: Math.round(clock.nowMs() - beganMs) }, 'replayed writes');
    if (damage !== null) {
      log.warn({ error: damage.message }, 'serving what is left of a damaged write log');
      // Until its damaged slots are emptied, the next owner would refuse the log again.
      await this.empty();
    }
    if (heldBytes > 0 && !this.isStopped) budget?.add(this);
    this.core.setLimit(0);
  }

  /** Accepts an admitted read, write or zeroing. */
  submit(io: VolumeIo): void {
    if (!this.hasWritten && this.core.isLoggable(io)) this.requestShare();
    this.core.submit(io);
  }

  private requestShare(): void {
    const { budget, clock } = this.options;
    if (budget === undefined || this.isStopped) return;
    if (this.suspensions > 0 || clock.nowMs() < this.suspendedUntilMs) return;
    this.hasWritten = true;
    if (this.wantsShare) return;
    this.wantsShare = true;
    budget.add(this);
  }

  /** True if the map and its block objects have all data, and a replay would apply nothing. */
  get isDrained(): boolean {
    return this.core.isDrained;
  }

  /** Set while logged data cannot go home. */
  get homeError(): ArchipelagoError | null {
    return this.core.homeError;
  }

  /** Returns true if a replay could undo a change of the range. */
  isRecorded(range: Range): boolean {
    return this.core.isRecorded(range);
  }

  /** Returns ascending ranges that cover the logged data in `range` that is not home, by sector or by whole block. */
  dirtyIn(range: Range, isExact: boolean): Range[] {
    return isExact ? this.core.dirtyIn(range) : this.core.dirtyBlocksIn(range);
  }

  /**
   * Writes all logged data home and empties the slots, while I/O continues in place. Logging stays off until `resume`,
   * or for a few seconds if the volume is not stopped after all. If data cannot go home, `isDrained` stays false.
   */
  async suspend(): Promise<void> {
    this.suspensions++;
    this.hasWritten = false;
    this.wantsShare = false;
    this.core.setLimit(0);
    await this.empty();
    this.suspensions--;
    this.suspendedUntilMs = this.options.clock.nowMs() + HOLD_MS;
  }

  private async empty(): Promise<void> {
    this.below.resumeHomes();
    await this.core.drain().then(
      () => this.core.trimmed(),
      // `expectDrained` reports the cause.
      () => undefined,
    );
    if (!this.isStopped) this.map.advanceFrames(this.core.end);
  }

  /** Resolves when the map has every write that was acknowledged before the call. */
  async drain(): Promise<void> {
    this.below.resumeHomes();
    await this.core.drain().catch((error: unknown) => {
      throw this.isStopped ? error : notHomeError(this.homeError ?? error);
    });
  }

  expectDrained(): void {
    if (this.isDrained) return;
    throw this.homeError === null ? notServedNow() : notHomeError(this.homeError);
  }

  /** Lets no further write-home start. Call only when no client's change is in flight, because it may wait for one. */
  pause(): void {
    if (!this.isStopped) this.below.pauseHomes();
  }

  resume(): void {
    this.suspendedUntilMs = Number.NEGATIVE_INFINITY;
    this.below.resumeHomes();
  }

  /** Called when the ownership has ended. */
  stop(): void {
    this.core.stop(notServedNow());
  }

  // ---- for the budget ----

  get className(): string {
    return this.options.className?.() ?? DEFAULT_CLASS;
  }

  get isBlocked(): boolean {
    return this.isStalled || this.homeError !== null;
  }

  get isWriting(): boolean {
    return this.wantsShare;
  }

  get heldBytes(): number {
    return this.core.heldBytes;
  }

  poll(nowMs: number): void {
    if (this.hasWritten) this.lastWriteMs = nowMs;
    else if (nowMs - this.lastWriteMs >= HOLD_MS) this.wantsShare = false;
    this.hasWritten = false;
    const { oldestHome } = this.core;
    if (oldestHome !== this.oldestHome) [this.oldestHome, this.oldestHomeSinceMs] = [oldestHome, nowMs];
    this.isStalled = oldestHome !== undefined && nowMs - this.oldestHomeSinceMs >= STALLED_MS;
    this.map.advanceFrames(this.core.end);
  }

  setLimit(bytes: number, blocks?: number): void {
    this.core.setLimit(bytes, blocks);
  }

  spaceFreed(): void {
    this.core.spaceFreed();
  }
}

/** The code is never `corrupt`, which would mean that the volume's log is damaged. */
function notHomeError(cause: unknown): ArchipelagoError {
  const { message } = ArchipelagoError.from(cause, 'writing logged data');
  return new ArchipelagoError('io-error', `the write log has data that cannot be stored in its block: ${message}`, {
    cause,
    hint: 'repair that block, or overwrite or discard all of it; `archipelago volume check` lists damaged blocks',
  });
}
