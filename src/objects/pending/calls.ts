/** The calls for pending uploads. All are idempotent. */
import type { Refused } from '../calls.ts';
import type { ObjectKey } from '../core/keys.ts';
import type { PendingUpload, Uploader } from './records.ts';

export interface ListedPending extends Pick<PendingUpload, 'name' | 'writer' | 'bytes' | 'expiresAtMs'> {
  readonly marker: string;
  readonly chargedBytes: number;
}

interface PendingUploadRequest extends Pick<PendingUpload, 'writer' | 'merkle' | 'bytes'> {
  readonly target: ObjectKey;
  readonly uploader: Uploader;
  /** See `UploadCommit.takenPostedBytes`. */
  readonly takenPostedBytes: number;
  /** The number of entries for posted blocks that the upload will add. */
  readonly newHashes: number;
}

export interface PendingUploadCalls {
  /** Opens or continues an upload that fits its quotas. It supersedes the uploader's upload of other content. */
  admitPending(request: PendingUploadRequest): Promise<Refused | { readonly tag: string }>;
  /** Null aborts the uploads of all users. */
  abortPending(request: { readonly target: ObjectKey; readonly uploader: Uploader | null }): Promise<null>;
  /** Returns the open uploads after `marker`. Only the last page is empty. */
  listPending(request: Omit<ObjectKey, 'name'> & { readonly marker: string }): Promise<ListedPending[]>;
  /** False if no 409 has asked the uploader for a block. */
  mayAwaitBlocks(request: { readonly uploader: Uploader }): Promise<boolean>;
}

export const REPEATABLE_PENDING_CALLS = ['admitPending', 'abortPending', 'listPending', 'mayAwaitBlocks'] as const;
