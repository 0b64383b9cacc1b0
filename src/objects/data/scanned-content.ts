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

/** A record that cannot be decoded, or the first name that a damaged page may have held. */
export interface UnreadableContent extends ObjectKey {
  readonly position: string;
  readonly problem: string;
}

interface ContentPage {
  readonly contents: readonly ScannedContent[];
  readonly unreadable?: readonly UnreadableContent[];
  readonly next: string | null;
}

export interface ScanCalls {
  /**
   * Returns up to `limit` records from a position on; the first position is empty. `next` is null after the last
   * record.
   */
  scanContents(request: {
    readonly from: string;
    readonly limit: number;
    /** Lists damage in `unreadable`, instead of failing. */
    readonly skipsDamage?: boolean;
  }): Promise<ContentPage>;
}

const byPosition = (a: { position: string }, b: { position: string }) =>
  Buffer.from(a.position, 'base64').compare(Buffer.from(b.position, 'base64'));

/** Yields all records from a position on, and waits for `pace` after each page. Without `skip`, it fails at damage. */
export async function* contentsFrom(
  index: ScanCalls,
  position: string,
  pace: () => Promise<void>,
  skip?: (content: UnreadableContent) => Promise<void>,
): AsyncGenerator<ScannedContent> {
  for (let from: string | null = position; from !== null; ) {
    const page: ContentPage = await index.scanContents({ from, limit: PAGE_RECORDS, skipsDamage: skip !== undefined });
    const { contents, unreadable, next } = page;
    for (const each of unreadable ? [...unreadable, ...contents].sort(byPosition) : contents) {
      if ('record' in each) yield each;
      else await skip?.(each);
    }
    await pace();
    from = next;
  }
}
