/** The answer to "who can read this?", as the gateway computes it and clients receive it. See ADR 77. */

/** `versions` reads old versions, and `list` lists the whole bucket. `other` is any further action of a policy. */
export type ReaderRight = 'read' | 'versions' | 'list' | 'write' | 'delete' | 'other';

export type ReaderCause = 'share' | 'link' | 'swift-acl' | 'bucket-acl' | 'object-acl' | 'policy' | 'temporary-url';

/**
 * | kind | name | clients |
 * |---|---|---|
 * | `anyone` | empty | all, even without credentials |
 * | `users` | empty | every authenticated user |
 * | `account` | ACCOUNT | all users of the account |
 * | `admins` | ACCOUNT | the admins of the account |
 * | `user` | ACCOUNT:USER | one user |
 * | `user-name` | USER | the users of that name whom the operator has created, in any account |
 * | `link` | the token | the holders of a public link |
 * | `temporary-url` | ACCOUNT or ACCOUNT/BUCKET | the holders of a URL that a key of that scope has signed |
 */
export interface Party {
  readonly kind: 'anyone' | 'users' | 'account' | 'admins' | 'user' | 'user-name' | 'link' | 'temporary-url';
  readonly name: string;
}

export type ReaderLimit = LimitReason & {
  /** The accounts and users of a Deny that concerns only a part of the party. */
  readonly principals?: readonly string[];
};

/** A reason why only some requests of a reader succeed. Statements count from 1. */
type LimitReason =
  /** A Deny excludes these accounts and users. */
  | { readonly kind: 'except'; readonly names: readonly string[] }
  /** A statement depends on these condition keys. */
  | { readonly kind: 'condition'; readonly bucket: string; readonly statement: number; readonly keys: string[] }
  /** A statement covers only some names of the folder. */
  | { readonly kind: 'names'; readonly effect: 'Allow' | 'Deny'; readonly patterns: readonly string[] }
  /** The request must have a `Referer` of this host, which any client can send. */
  | { readonly kind: 'referrer'; readonly host: string }
  /** The object is a manifest, and a download also needs access to its segments. */
  | { readonly kind: 'segments' }
  /** A suspension blocks the access, or the user has no key. */
  | { readonly kind: 'suspended' }
  /** The link serves nothing until the move of its folder has finished. */
  | { readonly kind: 'move' };

/** A party appears once for each cause, and again for rights that have other limits. */
export interface ListedReader extends Party {
  readonly rights: readonly ReaderRight[];
  readonly cause: ReaderCause;
  /** The name that has the share, link or object ACL. Empty for a setting of the bucket or account. */
  readonly path: string;
  /** The entry of the share or ACL, as it was written. */
  readonly entry?: string;
  /** The group through which a share admits the party. */
  readonly group?: string;
  /** Absent for a permanent link, and for other causes. */
  readonly expiresAt?: string;
  /** Absent if every request succeeds. */
  readonly limits?: readonly ReaderLimit[];
}

/** Neither list has the admins of the account or superusers. */
interface Readers {
  readonly readers: readonly ListedReader[];
  /** The readers whom a Deny leaves no right. They return when the policy changes. */
  readonly denied: readonly ListedReader[];
}

/** The readers of one name. */
export interface ReaderList extends Readers {
  /** The path whose share decides, or null. That share may admit no user. */
  readonly sharedBy: string | null;
}

/** The readers that the settings of one place add: of an object or folder, a bucket (no `name`), or the account. */
export interface OpenPath extends Readers {
  readonly bucket: string;
  readonly name: string;
  /** The path has a share of its own, which hides it from the shares and links above it. */
  readonly hasShare?: true;
  /** The object ACL is that of an old version, and opens it once it is current again. */
  readonly isOldVersion?: true;
}

export interface OpenPathPage {
  readonly paths: readonly OpenPath[];
  /** The account's groups, in the first page. */
  readonly groups?: readonly { readonly name: string; readonly members: readonly string[] }[];
  /** In the first page: an account in a share or group means its admins, instead of all its users. */
  readonly hasAdminShares?: boolean;
  /** What the listing has not examined. */
  readonly unlisted: readonly string[];
  /** The marker of the next page, or null. */
  readonly next: string | null;
}

/** Whether every client of `inner` is certain to be one of `outer`. */
export function includesParty(outer: Party, inner: Party): boolean {
  if (outer.kind === 'anyone' || (outer.kind === inner.kind && outer.name === inner.name)) return true;
  const isOfOneAccount = inner.kind === 'account' || inner.kind === 'admins' || inner.kind === 'user';
  if (outer.kind === 'users') return isOfOneAccount || inner.kind === 'user-name';
  return outer.kind === 'account' && isOfOneAccount && inner.name.split(':')[0] === outer.name;
}

/** Returns the readers of `after` that have `right`, unless a reader of `before` is certain to cover them. */
export function readersBeyond(
  after: readonly ListedReader[],
  before: readonly ListedReader[],
  right: ReaderRight = 'read',
): ListedReader[] {
  const limitsOf = ({ limits = [] }: ListedReader) => limits.map((limit) => JSON.stringify(limit));
  const covers = (known: ListedReader, reader: ListedReader) =>
    includesParty(known, reader) && limitsOf(known).every((limit) => limitsOf(reader).includes(limit));
  const known = before.filter(({ rights }) => rights.includes(right));
  return after.filter((reader) => reader.rights.includes(right) && !known.some((each) => covers(each, reader)));
}
