/** The metadata that a copy takes from its source. */
import { mergeAttributes, type ObjectAttributes } from './attributes.ts';
import { mergeHeaders } from './headers.ts';
import type { Headers, ObjectRecord } from './records.ts';

export type Metadata = Pick<ObjectRecord, 'headers' | 'contentType' | 'deleteAt' | 'attributes'>;

/** The changes of metadata in a copy request. */
export interface MetadataChange {
  /** Merged into the source's headers; an empty value removes a header. */
  readonly headers: Headers;
  /** Null keeps the source's content type. */
  readonly contentType: string | null;
  /** Null keeps the source's expiry time. */
  readonly deleteAt: number | null;
  /** The copy takes neither the headers nor the expiry of the source. */
  readonly isFresh: boolean;
  /** The copy does not take the expiry time of the source. */
  readonly dropsExpiry?: true;
  /** The attributes of a copy. It has the source's tags, unless these include a list. */
  readonly attributes?: ObjectAttributes;
}

export function mergeMetadata(change: MetadataChange, source: Metadata): Metadata {
  const { headers, contentType, deleteAt, isFresh, dropsExpiry } = change;
  return {
    headers: mergeHeaders(isFresh ? {} : source.headers, headers),
    contentType: contentType ?? source.contentType,
    deleteAt: isFresh || dropsExpiry ? deleteAt : (deleteAt ?? source.deleteAt),
  };
}

/** A copy is neither public nor locked merely because its source is. */
export function metadataOfCopy(change: MetadataChange, source: Metadata): Metadata {
  const tags = source.attributes?.tags;
  return { ...mergeMetadata(change, source), ...mergeAttributes(tags && { tags }, change.attributes) };
}
