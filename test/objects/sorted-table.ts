/**
 * A table in memory, without a tree, for tests of the object service. A change can be delayed, fail, or lose its
 * response.
 */
import { ArchipelagoError } from '../../src/base/index.ts';
import type { Decision, Scanned, ScanQuery, Table, TableEntry, TableValue } from '../../src/mapper/index.ts';
import { toByteString } from '../../src/mapper/table/core/byte-string.ts';

type Fault = 'none' | 'fails' | 'answer is lost';

export class SortedTable implements Table {
  /** In key order. Decisions see a change at once, and reads see it when it is durable. */
  private decided: readonly TableEntry[];
  private durable: readonly TableEntry[];
  private last: Promise<void> = Promise.resolve();
  /** Runs before each change becomes durable. */
  delay: () => Promise<void> = async () => undefined;
  fault: () => Fault = () => 'none';
  /** The most entries that one scan returns. */
  sliceEntries = Number.POSITIVE_INFINITY;
  /** The number of entries that scans have returned. */
  scanned = 0;

  constructor(entries: readonly TableEntry[] = []) {
    this.decided = entries;
    this.durable = entries;
  }

  get entries(): readonly TableEntry[] {
    return this.durable;
  }

  async get(key: Uint8Array): Promise<TableEntry | null> {
    return found(this.durable, key);
  }

  async scan({ from, to, limit, reverse = false }: ScanQuery): Promise<Scanned> {
    const within = this.durable.slice(placeOf(this.durable, from), placeOf(this.durable, to));
    if (reverse) within.reverse();
    const entries = within.slice(0, Math.min(limit, this.sliceEntries));
    this.scanned += entries.length;
    const [last, rest] = [entries.at(-1), within[entries.length]];
    // With `reverse`, the continuation replaces `to`, which is exclusive.
    return { entries, next: rest === undefined ? null : reverse ? (last?.key ?? to) : rest.key };
  }

  async scanValues(query: ScanQuery): Promise<Scanned<TableValue>> {
    const { entries, next } = await this.scan(query);
    return { entries: entries.map(({ key, value }) => [toByteString(key), toByteString(value)]), next };
  }

  async change<Result>(
    keys: readonly Uint8Array[],
    decide: (found: readonly (TableEntry | null)[]) => Decision<Result>,
  ): Promise<Result> {
    const fault = this.fault();
    if (fault === 'fails') throw new ArchipelagoError('unavailable', 'planted: nothing was done');
    let decision: Decision<Result>;
    try {
      decision = decide(keys.map((key) => found(this.decided, key)));
    } catch (error) {
      // As in the real table, a rejection waits for the changes that it may depend on.
      if (keys.some((key) => found(this.decided, key) !== found(this.durable, key))) await this.last;
      throw error;
    }
    const { put, remove, result } = decision;
    const changed = [...put.map(({ key }) => key), ...remove].map((key) => Buffer.from(key).toString('latin1'));
    if (new Set(changed).size < changed.length) throw new Error('a decision says two things of one entry');
    this.decided = put.reduce(withEntry, remove.reduce(withoutEntry, this.decided));
    const after = this.decided;
    this.last = this.last.then(this.delay).then(() => {
      this.durable = after;
    });
    await this.last;
    if (fault === 'answer is lost') throw new ArchipelagoError('timeout', 'planted: it was done');
    return result;
  }
}

/** Returns the position of the first entry whose key is not below this one. */
function placeOf(entries: readonly TableEntry[], key: Uint8Array): number {
  let [low, high] = [0, entries.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (Buffer.compare(entries[middle]!.key, key) < 0) low = middle + 1;
    else high = middle;
  }
  return low;
}

function found(entries: readonly TableEntry[], key: Uint8Array): TableEntry | null {
  const entry = entries[placeOf(entries, key)];
  return entry !== undefined && Buffer.compare(entry.key, key) === 0 ? entry : null;
}

function withoutEntry(entries: readonly TableEntry[], key: Uint8Array): readonly TableEntry[] {
  return found(entries, key) === null ? entries : entries.toSpliced(placeOf(entries, key), 1);
}

function withEntry(entries: readonly TableEntry[], entry: TableEntry): readonly TableEntry[] {
  return entries.toSpliced(placeOf(entries, entry.key), Number(found(entries, entry.key) !== null), entry);
}
