/** The keys of object users: what the registry, the gateway and its clients must agree on. */

/** The name of the key that a user gets at creation, or from `account key`. */
export const DEFAULT_KEY = 'default';

/** Stands for the key in a session from single sign-on. No real key, and no S3 access key, can have this name. */
export const SSO_KEY = '@sso';

/** Replaces the hash of a revoked default key. It matches no key, also in versions that lack named keys. */
export const REVOKED_HASH = `sha256:${'-'.repeat(43)}`;

/** The registry enforces these, so a change needs a new feature level. The default key does not count. */
export const CREDENTIAL_LIMITS = { keys: 50, memberKeys: 10, members: 100 } as const;

export interface KeyDescription {
  readonly name: string;
  readonly createdAt: string;
  readonly readOnly: boolean;
  readonly bucket: string | null;
  readonly expiresAt: string | null;
  readonly expired: boolean;
}

interface S3Credentials {
  readonly accessKey: string;
  readonly secretKey: string;
}

/** The only response that has the key itself. */
export interface IssuedKey extends KeyDescription {
  readonly account: string;
  readonly user: string;
  readonly key: string;
  readonly s3: S3Credentials;
  /** The files page of the responding node, if it serves one. */
  readonly filesUrl?: string;
  readonly warnings?: readonly string[];
}

/** A revoked key, or a removed member. */
export interface Revocation {
  readonly name: string;
  readonly warnings?: readonly string[];
}

export interface MemberDescription {
  readonly name: string;
  readonly keys: readonly KeyDescription[];
}

export interface CallerDescription {
  readonly account: string;
  readonly user: string;
  readonly role: 'owner' | 'operator' | 'member';
  readonly key: KeyDescription;
  readonly s3?: S3Credentials;
  /** The name of the person who has signed in by single sign-on. */
  readonly displayName?: string;
}

export const REVIEW_KINDS = [
  'admin',
  'member',
  'superuser',
  'group',
  'share',
  'acl',
  'object-acl',
  'policy',
  'lifecycle',
  'trash',
] as const;

/** A user or a setting that outlives `account reset`. */
export interface ReviewItem {
  readonly kind: (typeof REVIEW_KINDS)[number];
  readonly name: string;
  readonly detail: string;
}

export interface ResetReport {
  readonly ended: { readonly temporaryUrlKeys: number; readonly links: number };
  readonly review: ReviewItem[];
  /** What `review` lacks because of its limits. */
  readonly unlisted: string[];
  /** The consequence of each step that has failed. Unless it is empty, the reset must be repeated. */
  readonly unfinished: string[];
}

export type AccountReset = IssuedKey & ResetReport;
