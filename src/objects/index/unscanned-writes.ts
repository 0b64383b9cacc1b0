/**
 * Finds the entries that a scan can miss. A scan reads only durable state, so it misses what was in flight at its
 * start, and what steps have written since.
 *
 * Invariant: an entry that matches a watched query is durable before the watch starts, or is among the watch's keys.
 */
import type { TableEntry } from '../../mapper/index.ts';
import type { SampleQuery } from './scans.ts';

export interface Watch {
  readonly query: SampleQuery;
  /** Grows until the watch ends. The entries may have been removed again. */
  readonly keys: Uint8Array[];
}

export class UnscannedWrites {
  private readonly inFlight = new Set<readonly TableEntry[]>();
  private readonly watches = new Set<Watch>();

  /** Must be called when a step decides to write the entries, before any other step runs. */
  add(entries: readonly TableEntry[]): void {
    this.inFlight.add(entries);
    for (const watch of this.watches) collect(watch, entries);
  }

  /** The entries are durable, or their step has failed. */
  settle(entries: readonly TableEntry[]): void {
    this.inFlight.delete(entries);
  }

  /** Must precede the scan. */
  watch(query: SampleQuery): Watch {
    const watch = { query, keys: [] };
    for (const entries of this.inFlight) collect(watch, entries);
    this.watches.add(watch);
    return watch;
  }

  unwatch(watch: Watch): void {
    this.watches.delete(watch);
  }
}

function collect({ query: { prefix, matches }, keys }: Watch, entries: readonly TableEntry[]): void {
  for (const entry of entries)
    if (Buffer.compare(entry.key.subarray(0, prefix.length), prefix) === 0 && matches(entry)) keys.push(entry.key);
}
