/** The calls for multipart uploads. */
import type { Commit, NewContent, Refused } from '../calls.ts';
import type { ObjectKey } from '../core/keys.ts';
import type { ListQuery, Subdirectory } from '../core/listing.ts';
import type { ObjectBlocks, ObjectRecord } from '../core/records.ts';
import type { CopyOrigin } from '../sharing/moves.ts';
import type { CompletedUpload, UploadKey, UploadRecord, UploadSettings } from './records.ts';

export interface ListedPart extends Pick<ObjectRecord, 'size' | 'etag' | 'checksum' | 'modifiedAtMs'> {
  readonly number: number;
}

export interface ListedUpload extends Pick<UploadSettings, 'checksum' | 'initiator' | 'class'> {
  readonly name: string;
  readonly id: string;
  readonly createdAtMs: number;
}

export interface PartCommit
  extends UploadKey,
    NewContent,
    Pick<Commit, 'upload' | 'generation'>,
    Pick<ObjectRecord, 'etag' | 'checksum'> {
  readonly number: number;
  /** The part shares all of its blocks, so no data was written. */
  readonly isCopy?: true;
  /** See `Commit.origin`. */
  readonly origin?: CopyOrigin;
}

/** The upload that a commit completes. */
export interface UploadCompletion {
  readonly id: string;
  /** The upload's revision before the gateway read the first part. */
  readonly revision: number;
  /** The ETag of the object, which identifies the parts. */
  readonly etag: string;
  /** See `CopyOrigin.mayHide`. Present if the upload has a `hiddenSource`. */
  readonly mayHide?: boolean;
}

/** The parts with numbers above `after`. A page is never empty unless it is the last. */
export interface PartQuery extends UploadKey {
  readonly after: number;
  readonly limit: number;
}

export interface MultipartCalls {
  createUpload(request: UploadKey & { readonly settings: UploadSettings }): Promise<Refused | null>;
  /** Returns null if the upload is unknown or was aborted. */
  findUpload(request: UploadKey): Promise<UploadRecord | { readonly completed: CompletedUpload } | null>;
  /** Adds a part, or replaces the one with its number. */
  commitPart(request: PartCommit): Promise<Refused | { readonly modifiedAtMs: number }>;
  abortUpload(request: UploadKey): Promise<Refused | null>;
  /** The parts of an upload that has ended may be incomplete. */
  parts(request: PartQuery): Promise<ListedPart[]>;
  partContents(request: PartQuery): Promise<(ObjectBlocks & { readonly number: number })[]>;
  /** By name, then oldest first. With `idMarker`, the page starts after that upload of the query's marker. */
  uploads(
    request: Omit<ObjectKey, 'name'> & { readonly query: ListQuery; readonly idMarker?: string | undefined },
  ): Promise<(ListedUpload | Subdirectory)[]>;
}

export const REPEATABLE_MULTIPART_CALLS = ['findUpload', 'parts', 'partContents', 'uploads'] as const;
