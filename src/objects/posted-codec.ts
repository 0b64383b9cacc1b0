/** The stored form of posted blocks. */

import type { ObjectName } from '../blocker/index.ts';
import type { TableEntry } from '../mapper/index.ts';
import { type Classified, classField } from './core/classes.ts';
import { runsOf } from './core/pieces.ts';
import { recordCodec } from './record-codec.ts';

/** What one user holds of one block hash for uploads by hashmap. Its class is that of the block. */
export interface PostedRecord extends Classified {
  /** Null while an upload waits for the block. */
  readonly block: ObjectName | null;
  /** The length of the block's data, or an upper bound. */
  readonly bytes: number;
  /** Whether `bytes` are part of the `postedBytes` of the user's own account. */
  readonly isCounted: boolean;
  /** The tag of the pending upload that pays for the block instead. */
  readonly payer?: string | undefined;
  /** Whether the entry is one of the account's `postedHashes`. */
  readonly isLimited?: boolean;
  /** The tags of the uploads that have got a 409 and need the block. */
  readonly uploads: readonly string[];
  /** Wall-clock time. A wrong clock makes a client post a block again, and loses nothing. */
  readonly expiresAtMs: number;
}

const posted = recordCodec<Omit<PostedRecord, 'block'>>('posted block', {
  bytes: { id: 1, type: 'uint32' },
  isCounted: { id: 2, type: 'bool' },
  uploads: { id: 3, type: 'string', rule: 'repeated' },
  expiresAtMs: { id: 4, type: 'double' },
  payer: { id: 5, type: 'string' },
  isLimited: { id: 6, type: 'bool' },
  class: { id: 7, type: 'string' },
});

export function postedEntry(key: Uint8Array, { block, ...fields }: PostedRecord): TableEntry {
  return { key, value: posted.encode(fields), blocks: runsOf([{ block }]) };
}

export function postedOf(entry: TableEntry | null): PostedRecord | null {
  if (entry === null) return null;
  const { bytes, isCounted, uploads, expiresAtMs, payer, isLimited, class: className } = posted.decode(entry.value);
  const [run] = entry.blocks;
  const block = run === undefined ? null : { generation: run.generation, index: run.first };
  const optional = { ...(payer && { payer }), ...(isLimited && { isLimited }), ...classField(className) };
  return { block, bytes, isCounted, uploads, expiresAtMs, ...optional };
}

export const countedBytes = (record: PostedRecord | null): number => (record?.isCounted ? record.bytes : 0);
