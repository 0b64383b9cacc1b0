/** Scans of the object index. An entry that a scan returns may be stale: a step must read it again. */
import type { Table, TableEntry } from '../../mapper/index.ts';
import { prefixEnd } from '../core/keys.ts';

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
