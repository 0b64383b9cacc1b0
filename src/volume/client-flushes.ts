/**
 * The flushes of one client. When a disk did not take what it was given, the registry says so, and the next flush of
 * each client that was attached fails, whatever the store says by then: the kernel tells of a loss only once. A client
 * that attaches later is told only if nobody was before.
 */
import { ArchipelagoError, type Epoch } from '../base/index.ts';
import type { VolumeRecord } from '../registry/index.ts';
import { IO_FLUSH, VolumeIo } from './device.ts';

/** What they need of their volume. */
export interface FlushedVolume {
  readonly record: VolumeRecord;
  readonly admission: { submit(io: VolumeIo): void };
  /** A flush has failed because of the loss that the record speaks of. */
  lossTold(lost: NonNullable<VolumeRecord['lostWrites']>): void;
}

export class ClientFlushes {
  private readonly volume: FlushedVolume;
  /** Of losses up to this epoch it was told, or need not be. */
  toldOf: Epoch;
  private readonly idle: ClientFlush[] = [];

  /** `toldOf`: of a client that was attached before. */
  constructor(volume: FlushedVolume, toldOf?: Epoch) {
    this.volume = volume;
    const { lostWrites } = volume.record;
    this.toldOf = toldOf ?? ((lostWrites?.told ? lostWrites.epoch : 0) as Epoch);
  }

  submit(io: VolumeIo): void {
    const flush = this.idle.pop() ?? new ClientFlush(this);
    flush.io = io;
    this.volume.admission.submit(flush);
  }

  /**
   * What the client is to hear. It is decided at the end: a flush may have waited for the very owner who found out. One
   * that has failed for the loss itself has told of it.
   */
  answer(error: ArchipelagoError | null): ArchipelagoError | null {
    const { record } = this.volume;
    const { lostWrites } = record;
    if (error !== null) {
      if (error.code === 'io-error') this.toldOf = Math.max(this.toldOf, record.epoch) as Epoch;
      return error;
    }
    if (lostWrites === undefined) return null;
    if (!lostWrites.told) this.volume.lossTold(lostWrites);
    if (lostWrites.epoch <= this.toldOf) return null;
    this.toldOf = lostWrites.epoch;
    return lostError(record);
  }

  /** May be used again. */
  ended(flush: ClientFlush): void {
    this.idle.push(flush);
  }
}

function lostError({ name, lostWrites }: VolumeRecord): ArchipelagoError {
  return new ArchipelagoError(
    'io-error',
    `the disk of the store did not take all that was written to volume '${name}' (${lostWrites?.noticedAt})`,
    {
      hint: 'check the disk of the store, and the file system in the volume',
    },
  );
}

/** Stands in for a client's flush, and is used again. */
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
    io?.done(this.client.answer(error));
  }

  override isAbandoned(): boolean {
    return this.io?.isAbandoned() ?? true;
  }
}
