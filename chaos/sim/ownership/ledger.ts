/** Records the requests and responses of guests, and the I/O of owners, for the checkers. */
import { ArchipelagoError } from '../../../src/base/index.ts';
import { IO_READ, IO_WRITE, IO_ZERO, type VolumeIo } from '../../../src/volume/device.ts';
import type { ServedVolume } from '../../../src/volume/serving/served-volume.ts';
import { Violation } from '../../checkers/checker.ts';
import { FixedSnapshots } from '../../checkers/fixed-snapshots.ts';
import { FollowedWriters } from '../../checkers/followed-writers.ts';
import { checkLinearizable, type Operation } from '../../checkers/linearizability.ts';
import { fillSector, SECTOR_BYTES, sectorId } from '../../checkers/never-torn-nor-foreign.ts';
import { OneOwner } from '../../checkers/one-owner.ts';
import { type EpochRead, StaleWrites } from '../../checkers/stale-writes.ts';
import { type BugTarget, watchServed } from './bugs/bug.ts';

/** Returns the id of the write that filled a sector, or 0. */
export function writeIn(bytes: Uint8Array, sector: number): number {
  return sectorId(new Uint32Array(bytes.buffer, bytes.byteOffset, bytes.byteLength >> 2), 0, sector);
}

export function sectorOf(write: number, sector: number): Uint8Array {
  const words = new Uint32Array(SECTOR_BYTES / 4);
  fillSector(words, 0, write, sector);
  return new Uint8Array(words.buffer);
}

interface Open extends Omit<Operation, 'return' | 'value'> {
  value: string | undefined;
  return: number;
}

export class Ledger {
  readonly stale = new StaleWrites();
  readonly snapshots = new FixedSnapshots();
  readonly owners = new OneOwner();
  readonly followed = new FollowedWriters();
  /** The first violation found in a callback that could not throw it. */
  failure: unknown = null;
  acknowledgedWrites = 0;
  private time = 0;
  /** Incremented at each power failure. */
  private era = 0;
  private readonly history: Open[] = [];

  begin(kind: 'read' | 'write', place: string, write?: number): Open {
    const operation: Open = {
      id: this.history.length + 1,
      kind,
      key: this.keyOf(place),
      value: write === undefined ? undefined : valueAfter(write),
      call: ++this.time,
      return: Number.POSITIVE_INFINITY,
    };
    this.history.push(operation);
    return operation;
  }

  end(operation: Open, found?: number): void {
    if (operation.kind === 'read') operation.value = valueAfter(found as number);
    else this.acknowledgedWrites++;
    operation.return = ++this.time;
  }

  /** Records that an in-flight write may take effect once more before it is acknowledged. */
  again({ kind, key, value }: Open): Open {
    const operation = {
      id: this.history.length + 1,
      kind,
      key,
      value,
      call: ++this.time,
      return: Number.POSITIVE_INFINITY,
      optional: true,
    };
    this.history.push(operation);
    return operation;
  }

  endAgain(operation: Open): void {
    operation.return = ++this.time;
  }

  /** Returns a logical timestamp, for an operation that is recorded later. */
  moment(): number {
    return ++this.time;
  }

  endReadAt(operation: Open, found: number, returned: number): void {
    operation.value = valueAfter(found);
    operation.return = returned;
  }

  /**
   * Starts a new era after a revert or a power failure. In a power failure, unacknowledged and non-durable writes may
   * or may not survive.
   */
  reset(): void {
    this.era++;
    this.stale.reset();
  }

  /** Sets the initial value of a sector in the current era. */
  holds(place: string, write: number): void {
    const at = ++this.time;
    this.history.push({
      id: this.history.length + 1,
      kind: 'write',
      key: this.keyOf(place),
      value: valueAfter(write),
      call: at,
      return: at,
    });
  }

  /** Reports an I/O error. A guest must never get one if the quorum returns in time. */
  failed(what: string, error: unknown): never {
    // An internal error is a crash, which a broken hook can cause: it must not count as a finding of this checker.
    if (!(error instanceof ArchipelagoError) || error.code === 'internal') throw error;
    throw new Violation('guest-errors', `${what} failed: ${error.message}`);
  }

  check(): void {
    if (this.failure !== null) throw this.failure;
    // A read without a response constrains nothing.
    checkLinearizable(
      this.history.filter(({ kind, return: end }) => kind === 'write' || end !== Number.POSITIVE_INFINITY),
    );
  }

  private keyOf(place: string): string {
    return this.era === 0 ? place : `${place}, era ${this.era}`;
  }

  /** Observes the I/O that this node serves as an owner. */
  watch(node: BugTarget): void {
    watchServed(node, (served, volume) => {
      const { id } = volume.record;
      try {
        this.owners.serves(id, served.epoch, node, node.name);
      } catch (error) {
        this.failure ??= error;
      }
      this.watchIo(served, id);
    });
  }

  private watchIo(served: ServedVolume, id: number): void {
    const { epoch } = served;
    const submit = served.submit.bind(served);
    served.submit = (io: VolumeIo & { seen?: EpochRead }) => {
      // A pooled I/O that was returned without completing when the ownership moved.
      if (io.kind !== IO_READ && io.seen !== undefined) {
        delete (io as { done?: unknown }).done;
        delete io.seen;
      }
      const sectors = io.length / SECTOR_BYTES;
      if (io.kind === IO_WRITE) {
        for (let sector = 0; sector < sectors; sector++) {
          this.stale.submitted(
            placeOf(id, io.offset / SECTOR_BYTES + sector),
            writeIn(sectorAt(io, sector), io.offset / SECTOR_BYTES + sector),
            epoch,
          );
        }
      } else if (io.kind === IO_ZERO) {
        for (let sector = 0; sector < sectors; sector++)
          this.stale.submitted(placeOf(id, io.offset / SECTOR_BYTES + sector), 0, epoch);
      } else if (io.kind === IO_READ && io.length > 0 && io.length % SECTOR_BYTES === 0) {
        this.watchRead(io, id, this.stale.readBegins(epoch));
      }
      submit(io);
    };
  }

  /** Observes a read, which may be resubmitted to another owner before it completes. */
  private watchRead(io: VolumeIo & { seen?: EpochRead }, id: number, read: EpochRead): void {
    const again = io.seen !== undefined;
    io.seen = read;
    if (again) return;
    const done = io.done.bind(io);
    io.done = (error) => {
      const { seen } = io;
      delete (io as { done?: unknown }).done;
      delete io.seen;
      try {
        if (error === null && seen !== undefined && !io.hole && io.data.byteLength === io.length) {
          for (let sector = 0; sector < io.length / SECTOR_BYTES; sector++) {
            this.stale.readEnds(
              placeOf(id, io.offset / SECTOR_BYTES + sector),
              seen,
              writeIn(sectorAt(io, sector), io.offset / SECTOR_BYTES + sector),
            );
          }
        }
      } catch (violation) {
        this.failure ??= violation;
      }
      done(error);
    };
  }
}

/** Returns the register value of a write. Zeros are equivalent to a sector that was never written. */
function valueAfter(write: number): string | undefined {
  return write === 0 ? undefined : String(write);
}

export function placeOf(volume: number, sector: number): string {
  return `volume ${volume} sector ${sector}`;
}

function sectorAt(io: VolumeIo, sector: number): Uint8Array {
  return io.data.subarray(sector * SECTOR_BYTES, (sector + 1) * SECTOR_BYTES);
}
