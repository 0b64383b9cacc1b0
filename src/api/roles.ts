/** The roles of the admin API, and the caller of a request. */
import { ArchipelagoError } from '../base/index.ts';

/**
 * Each role includes the ones before it. A reader changes nothing, and gets no secrets, data or object names. An
 * operator manages volumes. An admin may call every operation.
 */
export const ROLES = ['reader', 'operator', 'admin'] as const;

export type Role = (typeof ROLES)[number];

/** The most buckets that an admin can list for one `operator` token. */
export const MAX_TOKEN_BUCKETS = 16;

export function hasRole(role: Role, required: Role): boolean {
  return ROLES.indexOf(role) >= ROLES.indexOf(required);
}

/** Throws `forbidden` unless the caller has the role. `action` is the subject of the message. */
export function requireRole({ name, role }: Principal, required: Role, action: string): void {
  if (hasRole(role, required)) return;
  throw new ArchipelagoError(
    'forbidden',
    `${action} needs the role '${required}', but '${name}' has the role '${role}'`,
    {
      hint: `ask an admin for a token: archipelago token create NAME --role ${required}`,
    },
  );
}

/** The authenticated caller. */
export interface Principal {
  /** The name of a token. The names of the two built-in callers contain a space, so no token can have them. */
  readonly name: string;
  readonly role: Role;
  readonly via: 'socket' | 'token' | 'session';
  /** ISO 8601; null if the credential does not expire. */
  readonly expiresAt: string | null;
  /** Returns false once this node has seen the credential expire, be revoked or be replaced. */
  isValid(): boolean;
  /** Only for a token in the registry, and its sessions. */
  readonly tokenId?: string;
  /** Only for a token that was created with buckets. The result reflects this node's current registry. */
  bucketRights?(): BucketRights;
}

/** What an `operator` token may do with objects. Each bucket has the form /ACCOUNT/BUCKET. */
export interface BucketRights {
  /** The token may clone the objects of these buckets. */
  readonly buckets: readonly string[];
  /** The listed buckets that give no right any more, because their account has lost its identity. */
  readonly endedBuckets: readonly string[];
  /** The token may also publish snapshots in `buckets`. */
  readonly mayPublish: boolean;
}

export const NO_BUCKET_RIGHTS: BucketRights = { buckets: [], endedBuckets: [], mayPublish: false };

/**
 * Throws `forbidden` unless the caller may use the object's bucket. Returns the names of all buckets that it may use
 * in that account, or null for an admin. The registry must be up to date.
 */
export function authorizeBucket(
  principal: Principal,
  { account, container }: { readonly account: string; readonly container: string },
  action: 'clone from' | 'publish in',
): string[] | null {
  if (principal.role === 'admin') return null;
  const { buckets, endedBuckets, mayPublish } = (principal.isValid() && principal.bucketRights?.()) || NO_BUCKET_RIGHTS;
  const prefix = `/${account}/`;
  const path = prefix + container;
  if (buckets.includes(path) && (action === 'clone from' || mayPublish))
    return buckets.filter((each) => each.startsWith(prefix)).map((each) => each.slice(prefix.length));
  const cause = endedBuckets.includes(path)
    ? `account '${account}' has ended, or the cluster was recovered, since the token was created`
    : "that needs the role 'admin', or a token that was created for it";
  const flags = `--role operator --bucket ${path}${action === 'publish in' ? ' --publish' : ''}`;
  throw new ArchipelagoError('forbidden', `'${principal.name}' must not ${action} the bucket ${path}: ${cause}`, {
    hint: `ask an admin for a token: archipelago token create NAME ${flags}`,
  });
}

/** The file permissions of the admin socket authenticate its clients. */
export const SOCKET_CLIENT: Principal = {
  name: 'admin socket',
  role: 'admin',
  via: 'socket',
  expiresAt: null,
  isValid: () => true,
};
