/**
 * Holds the responses to I/O that the store completed while the lease was expired. They are sent once the lease is
 * extended; if that takes too long, the I/O fails.
 */
import { ArchipelagoError } from '../../base/index.ts';
import type { VolumeIo } from '../device.ts';
import type { ServingLease } from '../lease.ts';

type Respond = (io: VolumeIo, error: ArchipelagoError | null) => void;

export class HeldResponses {
  private readonly lease: ServingLease;
  /** Checks the lease again. */
  private readonly again: Respond;
  private readonly end: Respond;
  private held: { io: VolumeIo; error: ArchipelagoError | null }[] = [];

  constructor(lease: ServingLease, again: Respond, end: Respond) {
    this.lease = lease;
    this.again = again;
    this.end = end;
  }

  hold(io: VolumeIo, error: ArchipelagoError | null): void {
    if (this.held.length === 0) this.lease.whenExtended((extended) => (extended ? this.release() : this.fail()));
    this.held.push({ io, error });
  }

  /** Also called when the ownership has ended, in which case the I/O is returned without a response. */
  release(): void {
    const { held } = this;
    this.held = [];
    for (const { io, error } of held) this.again(io, error);
  }

  private fail(): void {
    const { held } = this;
    this.held = [];
    const hint = 'see `archipelago cluster status`; the request may have been executed anyway';
    for (const { io } of held)
      this.end(io, new ArchipelagoError('unavailable', 'this node has had no lease for too long', { hint }));
  }
}
