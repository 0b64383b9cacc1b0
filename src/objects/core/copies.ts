/** The metadata that a copy takes from its source. */
import { merged } from './headers.ts';
import type { Headers, ObjectRecord } from './records.ts';

export type Metadata = Pick<ObjectRecord, 'headers' | 'contentType' | 'deleteAt'>;

/** What the request for a copy changes. */
export interface MetadataChange {
  /** Added to those of the source; an empty value removes one of them. */
  readonly headers: Headers;
  /** Null: that of the source. */
  readonly contentType: string | null;
  /** Null: that of the source. */
  readonly deleteAt: number | null;
  /** The copy takes neither the headers nor the expiry of the source. */
  readonly isFresh: boolean;
}

export function copiedMetadata(
  { headers, contentType, deleteAt, isFresh }: MetadataChange,
  source: Metadata,
): Metadata {
  return {
    headers: merged(isFresh ? {} : source.headers, headers),
    contentType: contentType ?? source.contentType,
    deleteAt: isFresh ? deleteAt : (deleteAt ?? source.deleteAt),
  };
}
