/** Reads the content records of all objects from the index owner, page by page. */
import type { ObjectKey } from '../core/keys.ts';
import type { ObjectRecord } from '../core/records.ts';

const PAGE_RECORDS = 100;

export interface ScannedContent extends ObjectKey {
  /** The record's position in the scan. */
  readonly position: string;
  /** Null for the current object. */
  readonly version: string | null;
  /** Present for a part of an unfinished multipart upload. */
  readonly part?: { readonly id: string; readonly number: number };
  /** Without its headers. */
  readonly record: ObjectRecord;
}

export interface ScanCalls {
  /**
   * Returns up to `limit` records from a position on; the first position is empty. `next` is null after the last
   * record. Sent from feature level 4.
   */
  scanContents(request: {
    readonly from: string;
    readonly limit: number;
  }): Promise<{ readonly contents: readonly ScannedContent[]; readonly next: string | null }>;
}

/** Yields all records from a position on, and waits for `pace` after each page. */
export async function* contentsFrom(
  index: ScanCalls,
  position: string,
  pace: () => Promise<void>,
): AsyncGenerator<ScannedContent> {
  for (let from: string | null = position; from !== null; ) {
    const { contents, next } = await index.scanContents({ from, limit: PAGE_RECORDS });
    yield* contents;
    await pace();
    from = next;
  }
}
