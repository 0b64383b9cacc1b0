/**
 * Starts large zeroing requests a few blocks at a time. They carry no data, so no window in bytes bounds them: the
 * requests of one client can cover millions of blocks.
 *
 * Later I/O that overlaps a range which has not started waits behind it, so overlapping I/O keeps its order.
 */
import type { ArchipelagoError } from '../../base/index.ts';
import { abandonedError, IO_ZERO, VolumeIo } from '../device.ts';
import { mapTurns } from '../map-turns.ts';
import type { Responses } from './responses.ts';

/** A request up to this size starts at once. */
const MAX_UNPACED_BLOCKS = 4;
export const MAX_PARTS_IN_FLIGHT = 256;
/** Bounds the parts that complete synchronously, as those in holes do. */
export const MAX_PARTS_PER_TURN = 4096;

export interface BacklogOwner {
  readonly blockSizeBytes: number;
  /** Starts all parts of an I/O. */
  startNow(io: VolumeIo): void;
}

interface Request {
  readonly io: VolumeIo;
  /** The range that has not started. */
  offset: number;
  readonly end: number;
  partsInFlight: number;
  error: ArchipelagoError | null;
}

class ZeroPart extends VolumeIo {
  private readonly backlog: ZeroBacklog;
  private readonly request: Request;

  constructor(backlog: ZeroBacklog, request: Request, length: number) {
    super();
    this.backlog = backlog;
    this.request = request;
    this.part = true;
    this.kind = IO_ZERO;
    this.isDiscard = request.io.isDiscard;
    this.offset = request.offset;
    this.length = length;
    // The rest of a failed request still frees what it can, but does not wait for free space again.
    this.spaceDeadlineMs = request.error === null ? request.io.spaceDeadlineMs : Number.NEGATIVE_INFINITY;
  }

  override done(error: ArchipelagoError | null): void {
    this.backlog.partDone(this.request, error);
  }

  override isAbandoned(): boolean {
    return this.request.io.isAbandoned();
  }
}

export class ZeroBacklog {
  private readonly volume: BacklogOwner;
  private readonly responses: Responses;
  /** Oldest first. The clients' limits on requests in flight bound its length. */
  private readonly requests: Request[] = [];
  private partsInFlight = 0;
  private isScheduled = false;

  constructor(volume: BacklogOwner, responses: Responses) {
    this.volume = volume;
    this.responses = responses;
  }

  /** Returns true if the I/O must start through `add`. */
  delays(io: VolumeIo): boolean {
    return this.isLarge(io) || (this.requests.length > 0 && this.overlaps(io));
  }

  add(io: VolumeIo): void {
    this.requests.push({ io, offset: io.offset, end: io.offset + io.length, partsInFlight: 0, error: null });
    this.schedule();
  }

  partDone(request: Request, error: ArchipelagoError | null): void {
    this.partsInFlight--;
    request.partsInFlight--;
    request.error ??= error;
    this.finishIfDone(request);
    this.schedule();
  }

  private isLarge(io: VolumeIo): boolean {
    return io.kind === IO_ZERO && io.length > MAX_UNPACED_BLOCKS * this.volume.blockSizeBytes;
  }

  private overlaps({ offset, length }: VolumeIo): boolean {
    return length > 0 && this.requests.some((request) => request.offset < offset + length && offset < request.end);
  }

  private get mayAdvance(): boolean {
    return this.requests.length > 0 && this.partsInFlight < MAX_PARTS_IN_FLIGHT;
  }

  private schedule(): void {
    if (this.isScheduled || !this.mayAdvance) return;
    this.isScheduled = true;
    void mapTurns.next().then(() => this.takeTurn());
  }

  private takeTurn(): void {
    for (let parts = 0; parts < MAX_PARTS_PER_TURN && this.mayAdvance; parts++) this.advance(this.requests[0]!);
    this.isScheduled = false;
    this.schedule();
  }

  private advance(request: Request): void {
    const { io, offset, end } = request;
    if (this.responses.revoked || io.isAbandoned()) {
      // After a revocation the client gets no error, because the next owner repeats the request.
      this.requests.shift();
      request.offset = end;
      request.error ??= abandonedError();
      this.finishIfDone(request);
    } else if (this.isLarge(io)) {
      const { blockSizeBytes } = this.volume;
      const part = new ZeroPart(this, request, Math.min(blockSizeBytes - (offset % blockSizeBytes), end - offset));
      request.offset += part.length;
      if (request.offset === end) this.requests.shift();
      request.partsInFlight++;
      this.partsInFlight++;
      this.volume.startNow(part);
    } else {
      this.requests.shift();
      this.volume.startNow(io);
    }
  }

  private finishIfDone({ io, offset, end, partsInFlight, error }: Request): void {
    if (offset === end && partsInFlight === 0) this.responses.finish(io, error);
  }
}
