/** The wording of the warning about a versioned bucket, for commands and health findings. */

/** `kept`: no lifecycle rule expires the versions of removed files. `unknown`: the rules are unreadable. */
export type NoncurrentVersions = 'kept' | 'unknown';

const TEXTS = {
  kept: {
    problem: 'is versioned, and no lifecycle rule expires its noncurrent versions, so pruning frees no space',
    remedy:
      'add a rule with NoncurrentVersionExpiration, without NewerNoncurrentVersions, that spares current versions',
  },
  unknown: {
    problem: 'is versioned, and its lifecycle rules are unreadable, so pruning may free no space',
    remedy: 'check that a rule expires noncurrent versions, and allow s3:GetLifecycleConfiguration for the S3 key',
  },
};

/** The subject of `problem` is the bucket. */
export const describeNoncurrentVersions = (state: NoncurrentVersions) => TEXTS[state];
