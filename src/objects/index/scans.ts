/** Scans of the object index. An entry that a scan returns may be stale: a step must read it again. */
import type { Table, TableEntry } from '../../mapper/index.ts';
import { next as nextKey, prefixEnd } from '../core/keys.ts';

const PAGE_ENTRIES = 100;

/** Returns the first entry with this key prefix, from `from` on. */
export async function firstEntry(table: Pick<Table, 'scan'>, prefix: Uint8Array, from = prefix) {
  for await (const [entry] of entryPages(table, prefix, { from, limit: 1 })) return entry!;
  return null;
}

/** Yields the entries with this key prefix, in pages that are not empty. */
export async function* entryPages(
  table: Pick<Table, 'scan'>,
  prefix: Uint8Array,
  { from = prefix, limit = PAGE_ENTRIES }: { from?: Uint8Array; limit?: number } = {},
): AsyncGenerator<readonly TableEntry[]> {
  const to = prefixEnd(prefix);
  for (let start: Uint8Array | null = from; start !== null; ) {
    const { entries, next } = await table.scan({ from: start, to, limit });
    if (entries.length > 0) yield entries;
    start = next;
  }
}

/** Asks for entries with a key prefix that remain after a removal. */
export interface SampleQuery {
  readonly prefix: Uint8Array;
  readonly removed: Uint8Array;
  readonly matches: (entry: TableEntry) => boolean;
  /** Also finds the entries that concurrent steps add. It costs a comparison for each entry that they write. */
  readonly isExact?: boolean;
}

/**
 * Returns the keys of a few such entries, if there are any. The last one usually stays longest, because clients delete
 * in ascending order. In any order, at most half of the concurrent deletions lose both of their neighbors, so
 * `isContended` adds those.
 */
export async function sampleKeys(table: Pick<Table, 'scan'>, query: SampleQuery, isContended: boolean) {
  const { prefix, removed, matches } = query;
  async function findKey(range: { from: Uint8Array; to: Uint8Array }, reverse: boolean) {
    for (let [rest, limit] = [range, 1]; ; limit = PAGE_ENTRIES) {
      const { entries, next } = await table.scan({ ...rest, reverse, limit });
      const key = entries.find(matches)?.key;
      if (key !== undefined || next === null) return key;
      rest = reverse ? { ...rest, to: next } : { ...rest, from: next };
    }
  }
  const isInside = Buffer.compare(removed, prefix) >= 0;
  const above = { from: isInside ? nextKey(removed) : prefix, to: prefixEnd(prefix) };
  const last = !isContended && (await findKey(above, true));
  if (last) return [last];
  const ranges = isInside ? [{ from: prefix, to: removed }, above] : [above];
  const keys = await Promise.all(ranges.flatMap((range) => [findKey(range, false), findKey(range, true)]));
  return keys.filter((key) => key !== undefined);
}
