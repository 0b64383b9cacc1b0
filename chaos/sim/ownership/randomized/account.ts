/**
 * The guests' I/O history, for the checkers. Each sector is a register, and a multi-sector request is one operation per
 * sector. A power failure starts a new era, in which each sector starts with the value that survived.
 */
import { sectorId } from '../../../checkers/never-torn-nor-foreign.ts';
import { type PendingChange, type PendingRead, ReferenceDisk } from '../../volume/reference-disk.ts';
import { Ledger, placeOf } from '../ledger.ts';

type Operation = ReturnType<Ledger['begin']>;

export interface Change {
  readonly first: number;
  readonly write: number;
  readonly operations: readonly Operation[];
  readonly change: PendingChange;
  /** Possible repeated executions of the write. */
  readonly repeated: { readonly operations: readonly Operation[]; readonly change: PendingChange }[];
}

export interface GuestRead {
  readonly first: number;
  readonly read: PendingRead;
  readonly operations: readonly Operation[];
}

export class Account {
  readonly ledger = new Ledger();
  reference = new ReferenceDisk();
  private writes = 0;
  private takeoverEpoch = 0;
  /** Unacknowledged writes, including those that will never be acknowledged. */
  private readonly open = new Set<Change>();
  private readonly volume: number;

  constructor(volume: number) {
    this.volume = volume;
  }

  nextWrite(): number {
    return ++this.writes;
  }

  beginChange(first: number, count: number, write: number): Change {
    const operations = this.operations('write', first, count, write);
    const begun = { first, write, operations, change: this.reference.beginChange(first, count, write), repeated: [] };
    this.open.add(begun);
    return begun;
  }

  endChange(ended: Change, durable: boolean): void {
    this.open.delete(ended);
    for (const { operations, change } of ended.repeated) {
      for (const operation of operations) this.ledger.endAgain(operation);
      this.reference.endChange(change, false, false);
    }
    for (const operation of ended.operations) this.ledger.end(operation);
    this.reference.endChange(ended.change, true, durable);
  }

  /** Marks a write whose sender is gone. It is not resent, but may have taken effect or still do so. */
  abandon(change: Change): void {
    this.open.delete(change);
  }

  /** Records a takeover. Unacknowledged writes are resent, and the new owner cannot deduplicate them. */
  takenOver(epoch: number): void {
    this.takeoverEpoch = Math.max(this.takeoverEpoch, epoch);
    for (const change of this.open) this.allowRepetition(change);
  }

  /** An owner without a lease executes writes even after a takeover. It cannot acknowledge them, so they are resent. */
  executed(epoch: number, first: number, write: number): void {
    if (epoch >= this.takeoverEpoch) return;
    for (const change of this.open)
      if (change.first === first && change.write === write && change.repeated.length === 0)
        this.allowRepetition(change);
  }

  private allowRepetition({ first, write, operations, repeated }: Change): void {
    const again = operations.map((operation) => this.ledger.again(operation));
    repeated.push({ operations: again, change: this.reference.beginChange(first, again.length, write) });
  }

  beginRead(first: number, count: number): GuestRead {
    return { first, read: this.reference.beginRead(), operations: this.operations('read', first, count) };
  }

  endRead({ first, read, operations }: GuestRead, bytes: Uint8Array): void {
    const words = new Uint32Array(bytes.buffer);
    operations.forEach((operation, at) => void this.ledger.end(operation, sectorId(words, at, first + at)));
    // Reports obvious violations immediately instead of at the end.
    this.reference.checkRead(first, words, read.start);
    this.reference.endRead(read);
  }

  /** Ends a read that failed or whose guest is gone. */
  abandonRead({ read }: GuestRead): void {
    this.reference.endRead(read);
  }

  /** Ends a read retroactively: the value found later was current by the time `returned`. */
  endReadAt({ operations }: GuestRead, write: number, returned: number): void {
    for (const operation of operations) this.ledger.endReadAt(operation, write, returned);
  }

  powerFailed(): void {
    this.open.clear();
    this.ledger.reset();
    this.reference.processDied();
  }

  /** Records a revert, after which the sectors hold these writes. */
  reverted(writes: ReadonlyMap<number, number>): void {
    this.open.clear();
    this.ledger.reset();
    this.reference = ReferenceDisk.of(writes);
    for (const [sector, write] of writes) this.ledger.holds(placeOf(this.volume, sector), write);
  }

  /** Records a sector's value after a power failure, before any guest uses it again. */
  settle(sector: number, words: Uint32Array, write: number): void {
    this.reference.settle(sector, words, true);
    this.ledger.holds(placeOf(this.volume, sector), write);
  }

  private operations(kind: 'read' | 'write', first: number, count: number, write?: number): Operation[] {
    return Array.from({ length: count }, (_, at) => this.ledger.begin(kind, placeOf(this.volume, first + at), write));
  }
}
