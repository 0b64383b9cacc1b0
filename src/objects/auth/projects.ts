/**
 * Maps a validated Keystone token to an identity (ADR 67). A project is the account whose name is the project's id. All
 * its Keystone users act as one user of that account, which is linked to the project as a person is for single sign-on.
 * The link is the only proof that the account belongs to the project.
 */
import { hash } from 'node:crypto';
import type { User } from '../../registry/index.ts';
import type { Identity, ProjectGrant } from '../core/identity.ts';
import type { Person } from './people.ts';

export const PROJECT_ID = /^[0-9a-f]{32}$/;
export const PROJECT_USER = 'keystone';
/**
 * Stands for Keystone in a link, because its URL can change and differ between nodes. It is never contacted, and no
 * OpenID Connect provider can have it: those need HTTPS.
 */
export const KEYSTONE_ISSUER = 'http://keystone.invalid';

const KEY_ID_LENGTH = 12;
const READ_ONLY = { isReadOnly: true, bucket: null, expiresAtMs: null };

export interface ProjectSession {
  readonly identity: Identity;
  readonly expiresAtMs: number;
  /** Monotonic clock. From then on, Keystone must validate the token again. */
  readonly staleAtMs: number;
}

export interface ProjectTokens {
  /** Decides by the token's form alone. */
  recognizes(token: string): boolean;
  /** Returns null for a token that has ended. Throws a `TokenRefusal` if a new token would not help. */
  findSession(token: string): Promise<ProjectSession | null>;
  /** Like `findSession`, for a running request that was admitted with `grant`. The token may have expired since. */
  confirm(token: string, grant: ProjectGrant): Promise<Identity | null>;
}

/** Its message is meant for the client. */
export class TokenRefusal extends Error {
  readonly code: 'forbidden' | 'unavailable';

  constructor(code: TokenRefusal['code'], message: string) {
    super(message);
    this.code = code;
  }
}

export const projectAsPerson = (projectId: string): Person => ({
  issuer: KEYSTONE_ISSUER,
  subject: projectId,
  displayName: null,
});

/** A token never makes a superuser, whichever user the operator has linked. */
export const isProjectUser = ({ account, role, sso }: User): boolean =>
  role === 'owner' && sso?.issuer === KEYSTONE_ISSUER && sso.subject === account;

/** Returns null if a reset, a new key or a suspension has followed the token's issue. */
export function projectIdentity(user: User, grant: ProjectGrant): Identity | null {
  const { userId, isReadOnly, issuedAtMs } = grant;
  const { account, name, changedAtMs, sso, suspension } = user;
  // The token that creates an account is older than the account.
  const resetAtMs = changedAtMs === sso!.linkedAtMs ? 0 : changedAtMs;
  if (issuedAtMs < Math.max(resetAtMs, suspension?.changedAtMs ?? 0)) return null;
  return {
    account,
    user: name,
    keyId: hash('sha256', `${sso!.id} ${changedAtMs} ${userId}`, 'base64url').slice(0, KEY_ID_LENGTH),
    keyName: `@keystone:${userId}`,
    isOperator: false,
    isMember: false,
    addedByTenant: true,
    keystoneGrant: grant,
    ...(isReadOnly && { restriction: READ_ONLY }),
  };
}
