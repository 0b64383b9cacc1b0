/** Reads stored entries from the owner of the object index. The caller decodes them, which spares the owner. */
import { type ByteString, type TableEntry, toByteString, toBytes } from '../../mapper/index.ts';
import type { IndexCaller } from '../calls.ts';
import { prefixEnd } from '../core/keys.ts';

/** Returns the first entries from `from` on. They are all those before `end`, which is at most `to`. */
export async function readPage(index: IndexCaller, from: ByteString, to: ByteString) {
  const page = await index('scanEntries', { from: btoa(from), to: btoa(to) });
  const entries = page.entries.map(
    ([key, value, blocks]): TableEntry => ({ key: toBytes(atob(key)), value: Buffer.from(value, 'base64'), blocks }),
  );
  return { entries, end: page.next === null ? to : atob(page.next) };
}

export async function* pagesBetween(
  index: IndexCaller,
  from: ByteString,
  to: ByteString,
): AsyncGenerator<TableEntry[]> {
  for (let start = from; start < to; ) {
    const { entries, end } = await readPage(index, start, to);
    yield entries;
    start = end;
  }
}

export const pagesBelow = (index: IndexCaller, prefix: Uint8Array) =>
  pagesBetween(index, toByteString(prefix), toByteString(prefixEnd(prefix)));

export async function* entriesBelow(index: IndexCaller, prefix: Uint8Array): AsyncGenerator<TableEntry> {
  for await (const entries of pagesBelow(index, prefix)) yield* entries;
}
