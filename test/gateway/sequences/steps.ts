/** The operations of a sequence. They are plain data, so that any part of a sequence can run again. */

export const ADMIN = 'lab:anna';
/** The users whose access is judged. No grant names the stranger. */
export const USERS = ['lab:carl', 'partner:admin', 'partner:dora', 'third:admin', 'stranger:admin'];
export const STRANGER = 'stranger:admin';
export const ANONYMOUS = 'anonymous';
/** The share entry of the group `team`. */
export const GROUP = 'AUTH_lab:team';

export const isMember = (user: string): boolean => user === 'lab:carl' || user === 'partner:dora';

interface Transfer {
  readonly from: string;
  readonly to: string;
}

interface At {
  readonly path: string;
}

/** `who` is a share entry, unless a comment adds other values. */
interface Operations {
  upload: At & { readonly content: string };
  /** S3's multipart upload, or Swift's dynamic large object as rclone stores it. */
  'upload-large': Operations['upload'];
  'upload-static': Operations['upload'];
  /** The page's "Keep both". */
  'upload-beside': Operations['upload'];
  'create-folder': At;
  copy: Transfer;
  move: Transfer;
  /** S3 and Swift delete a folder as `rclone purge` does. */
  delete: At;
  /** `sync --delete` from a local copy of the folder. Without `to`, that lacks `from`. */
  sync: At & { readonly from: string; readonly to?: string };
  share: At & { readonly who: string; readonly right: 'read' | 'write' };
  link: At;
  /** Also `link` and `all`. */
  revoke: At & { readonly who: string };
  hide: At;
  unhide: At;
  'join-group': { readonly who: string };
  'leave-group': { readonly who: string };
  'remove-group': object;
  /** Replaces the bucket's read ACL. Also `.r:*`. */
  acl: At & { readonly who: string };
  /** The canned ACL `public-read` of an object. */
  'public-acl': At;
  /** The canned ACL `private` of a bucket. */
  'private-acl': At;
  /** Replaces the bucket's policy with one statement about a folder. `who` is a user or `*`. */
  policy: At & { readonly effect: 'Allow' | 'Deny'; readonly who: string };
  'remove-policy': At;
  /** Sets the temporary URL key of a bucket, or with `lab/` of the account. */
  'url-key': At;
  restore: At;
  /** `age` counts the older versions of the name, from 0. */
  'restore-version': At & { readonly age: number };
  /** Returns a folder to the time before the step with this id. */
  'restore-time': At & { readonly before: number };
  'empty-trash': At;
  reset: object;
  /** The account of an admin is purged. */
  'remove-user': { readonly who: string };
  'create-user': { readonly who: string };
  /** Suspends or removes the second admin of `lab`. */
  'suspend-admin': object;
  'remove-admin': object;
}

export type Kind = keyof Operations;
export type Via = 's3' | 'swift' | 'cli' | 'page' | 'operator';
export type Operation<K extends Kind = Kind> = { [Each in K]: { readonly kind: Each } & Operations[Each] }[K];

export type Step<K extends Kind = Kind> = Operation<K> & {
  /** The position in the original sequence. It fixes the time of the step. */
  readonly id: number;
  readonly by: string;
  readonly via: Via;
};

export function describeStep({ id, by, via, kind, ...fields }: Step): string {
  return `${id}. ${by} via ${via}: ${[kind, ...Object.values(fields)].join(' ')}`;
}

/** The product has refused a step, or a part of it. */
export class Refusal extends Error {}

/** A property does not hold. */
export class Violation extends Error {
  readonly property: 'reader' | 'revocation' | 'destruction' | 'trash' | 'answer' | 'crash';

  constructor(property: Violation['property'], message: string) {
    super(message);
    this.property = property;
  }
}
