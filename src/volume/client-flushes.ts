/**
 * The flushes of one client. When a disk loses writes, the registry records the loss, and the next flush of each client
 * that was attached fails, whatever the store returns by then: the kernel reports a write-back error only once. A
 * client that attaches later gets the error only if no client has received it yet.
 */
import { ArchipelagoError, type Epoch } from '../base/index.ts';
import type { VolumeRecord } from '../registry/index.ts';
import { IO_FLUSH, VolumeIo } from './device.ts';

/** The part of the volume that flushes use. */
export interface FlushedVolume {
  readonly record: VolumeRecord;
  readonly admission: { submit(io: VolumeIo): void };
  /** Called when a flush has failed because of the loss in the record. */
  recordLossReported(lost: NonNullable<VolumeRecord['lostWrites']>): void;
}

export class ClientFlushes {
  private readonly volume: FlushedVolume;
  /** Losses up to this epoch were reported to the client, or need not be. */
  reportedEpoch: Epoch;
  private readonly idle: ClientFlush[] = [];

  /** `reportedEpoch` is given for a client that reattaches. */
  constructor(volume: FlushedVolume, reportedEpoch?: Epoch) {
    this.volume = volume;
    const { lostWrites } = volume.record;
    this.reportedEpoch = reportedEpoch ?? ((lostWrites?.told ? lostWrites.epoch : 0) as Epoch);
  }

  submit(io: VolumeIo): void {
    const flush = this.idle.pop() ?? new ClientFlush(this);
    flush.io = io;
    flush.sender = io.sender;
    this.volume.admission.submit(flush);
  }

  /**
   * Returns the result for the client. It is determined on completion, because the flush may have waited for the owner
   * that detected the loss. A flush that failed because of the loss itself counts as its report.
   */
  resultFor(error: ArchipelagoError | null): ArchipelagoError | null {
    const { record } = this.volume;
    const { lostWrites } = record;
    if (error !== null) {
      if (error.code === 'io-error') this.reportedEpoch = Math.max(this.reportedEpoch, record.epoch) as Epoch;
      return error;
    }
    if (lostWrites === undefined) return null;
    if (!lostWrites.told) this.volume.recordLossReported(lostWrites);
    if (lostWrites.epoch <= this.reportedEpoch) return null;
    this.reportedEpoch = lostWrites.epoch;
    return lostError(record);
  }

  /** Returns a flush to the pool. */
  ended(flush: ClientFlush): void {
    this.idle.push(flush);
  }
}

function lostError({ name, lostWrites }: VolumeRecord): ArchipelagoError {
  return new ArchipelagoError(
    'io-error',
    `the store's disk lost writes to volume '${name}' (${lostWrites?.noticedAt})`,
    {
      hint: "check the store's disk and the file system in the volume",
    },
  );
}

/** A pooled proxy for a client's flush. */
class ClientFlush extends VolumeIo {
  io: VolumeIo | null = null;
  private readonly client: ClientFlushes;

  constructor(client: ClientFlushes) {
    super();
    this.client = client;
    this.kind = IO_FLUSH;
  }

  override done(error: ArchipelagoError | null): void {
    const { io } = this;
    this.io = null;
    this.client.ended(this);
    io?.done(this.client.resultFor(error));
  }

  override isAbandoned(): boolean {
    return this.io?.isAbandoned() ?? true;
  }
}
