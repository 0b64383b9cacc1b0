/**
 * A map sorted by key. Keys are stored in runs, each a sorted array. An insertion shifts the rest of its run, and a run
 * that grows too long is split.
 */
import type { ByteString } from './byte-string.ts';

const LONGEST_RUN = 512;

interface Run<Value> {
  readonly keys: ByteString[];
  readonly values: Value[];
}

export class SortedMap<Value> {
  /** No run is empty, unless it is the only one. */
  private readonly runs: Run<Value>[] = [{ keys: [], values: [] }];
  private count = 0;

  get size(): number {
    return this.count;
  }

  get(key: ByteString): Value | undefined {
    const { keys, values } = this.runOf(key);
    const at = lowerBound(keys, key);
    return keys[at] === key ? values[at] : undefined;
  }

  set(key: ByteString, value: Value): void {
    const place = this.placeOf(key);
    const run = this.runs[place] as Run<Value>;
    const at = lowerBound(run.keys, key);
    if (run.keys[at] === key) {
      run.values[at] = value;
      return;
    }
    run.keys.splice(at, 0, key);
    run.values.splice(at, 0, value);
    this.count++;
    if (run.keys.length <= LONGEST_RUN) return;
    // A run that grows at its end, as with keys ordered by date, is left nearly full.
    const half = at === run.keys.length - 1 ? LONGEST_RUN : LONGEST_RUN / 2;
    this.runs.splice(place + 1, 0, { keys: run.keys.splice(half), values: run.values.splice(half) });
  }

  /**
   * Iterates in ascending order from `from` (inclusive) to `to` (exclusive; null for no bound). The map must not change
   * meanwhile.
   */
  *range(from: ByteString, to: ByteString | null): Generator<readonly [key: ByteString, value: Value]> {
    let place = this.placeOf(from);
    let at = lowerBound((this.runs[place] as Run<Value>).keys, from);
    for (; place < this.runs.length; place++, at = 0) {
      const { keys, values } = this.runs[place] as Run<Value>;
      for (; at < keys.length; at++) {
        const key = keys[at] as ByteString;
        if (to !== null && key >= to) return;
        yield [key, values[at] as Value];
      }
    }
  }

  /** Like `range`, in descending order. */
  *descending(from: ByteString, to: ByteString): Generator<readonly [key: ByteString, value: Value]> {
    let place = this.placeOf(to);
    let at = lowerBound((this.runs[place] as Run<Value>).keys, to) - 1;
    for (;;) {
      const { keys, values } = this.runs[place] as Run<Value>;
      for (; at >= 0; at--) {
        const key = keys[at] as ByteString;
        if (key < from) return;
        yield [key, values[at] as Value];
      }
      if (place-- === 0) return;
      at = (this.runs[place] as Run<Value>).keys.length - 1;
    }
  }

  /** Returns true if `range(from, to)` is not empty. */
  hasIn(from: ByteString, to: ByteString | null): boolean {
    return !this.range(from, to).next().done;
  }

  private runOf(key: ByteString): Run<Value> {
    return this.runs[this.placeOf(key)] as Run<Value>;
  }

  /** Returns the index of the last run that starts at or before the key, or 0. */
  private placeOf(key: ByteString): number {
    let low = 0;
    let high = this.runs.length - 1;
    while (low < high) {
      const middle = (low + high + 1) >>> 1;
      if ((this.runs[middle] as Run<Value>).keys[0]! <= key) low = middle;
      else high = middle - 1;
    }
    return low;
  }
}

/** Returns the index of the first key that is not less than `key`. */
function lowerBound(keys: readonly ByteString[], key: ByteString): number {
  let low = 0;
  let high = keys.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((keys[middle] as ByteString) < key) low = middle + 1;
    else high = middle;
  }
  return low;
}
