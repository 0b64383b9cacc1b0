/** The roles of the admin API, and the caller of a request. */
import { ArchipelagoError } from '../base/index.ts';

/**
 * Each role includes the ones before it. A reader changes nothing, and gets no secrets, data or object names. An
 * operator manages volumes. An admin may call every operation.
 */
export const ROLES = ['reader', 'operator', 'admin'] as const;

export type Role = (typeof ROLES)[number];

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
}

/** The file permissions of the admin socket authenticate its clients. */
export const SOCKET_CLIENT: Principal = {
  name: 'admin socket',
  role: 'admin',
  via: 'socket',
  expiresAt: null,
  isValid: () => true,
};
