/** The limits on what one account can create besides objects. They apply with and without a quota. */

export const DEFAULT_ACCOUNT_LIMITS = {
  /** This also bounds bucket claims, configurations and shares, which belong to containers. */
  containers: 10_000,
  openUploads: 100_000,
  postedHashes: 1_000_000,
  hiddenSnapshots: 10_000,
  /** A multipart upload that receives no part for this long is aborted, unless a lifecycle rule applies to it. */
  idleUploadDays: 7,
};

export type AccountLimits = Readonly<typeof DEFAULT_ACCOUNT_LIMITS>;

/** The refusal at the limit of each count in `AccountRecord`. */
export const LIMIT_REFUSALS = {
  containers: 'container-limit',
  openUploads: 'upload-limit',
  postedHashes: 'hash-limit',
  hiddenSnapshots: 'snapshot-limit',
} as const;

export type AccountCount = keyof typeof LIMIT_REFUSALS;
export type LimitRefusal = (typeof LIMIT_REFUSALS)[AccountCount];
