/**
 * Verifies that the first read in a later epoch decides the outcome of a previous owner's in-flight writes: if that
 * read does not return such a write, no later read does. Linearizability alone would allow it, because the write was
 * never acknowledged. Ignores resubmitted writes, and resets at a power failure.
 */
import { Violation } from './checker.ts';

/** An in-flight read. */
export interface EpochRead {
  readonly epoch: number;
  readonly startedAt: number;
}

interface Seen {
  /** The latest epoch that each write was submitted under. */
  readonly submitted: Map<number, number>;
  /** For each excluded write, the time and epoch of the read that excluded it. */
  readonly excluded: Map<number, { readonly at: number; readonly epoch: number }>;
}

export class StaleWrites {
  readonly name = 'stale-writes';
  private time = 0;
  private readonly places = new Map<string, Seen>();

  /** Records that a write was submitted to the owner. */
  submitted(place: string, write: number, epoch: number): void {
    const { submitted, excluded } = this.at(place);
    submitted.set(write, Math.max(epoch, submitted.get(write) ?? 0));
    if ((excluded.get(write)?.epoch ?? 0) <= epoch) excluded.delete(write);
  }

  readBegins(epoch: number): EpochRead {
    return { epoch, startedAt: ++this.time };
  }

  readEnds(place: string, { epoch, startedAt }: EpochRead, found: number): void {
    const { submitted, excluded } = this.at(place);
    const settled = excluded.get(found);
    if (settled !== undefined && settled.at < startedAt) {
      throw new Violation(
        this.name,
        `${place} shows write ${found} under epoch ${epoch}: it was submitted under epoch ` +
          `${submitted.get(found)}, and a read under epoch ${settled.epoch} did not show it`,
      );
    }
    const at = ++this.time;
    for (const [write, of] of submitted)
      if (write !== found && of < epoch && !excluded.has(write)) excluded.set(write, { at, epoch });
  }

  reset(): void {
    this.places.clear();
  }

  private at(place: string): Seen {
    let seen = this.places.get(place);
    if (seen === undefined) {
      seen = { submitted: new Map(), excluded: new Map() };
      this.places.set(place, seen);
    }
    return seen;
  }
}
