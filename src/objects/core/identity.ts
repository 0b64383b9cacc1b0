/** The user on whose behalf a request runs. */

/** The limits of a named key. A key with any restriction, even only an expiry, manages no access. */
export interface KeyRestriction {
  readonly isReadOnly: boolean;
  /** The only bucket that the key can use. It belongs to the user's own account. */
  readonly bucket: string | null;
  /** Authentication enforces the expiry. */
  readonly expiresAtMs: number | null;
}

/** What Keystone has confirmed. The times are from its wall clock. */
export interface ProjectGrant {
  readonly projectId: string;
  readonly userId: string;
  readonly isReadOnly: boolean;
  readonly issuedAtMs: number;
  readonly expiresAtMs: number;
}

export interface Identity {
  readonly account: string;
  readonly user: string;
  /** Changes with the user's key, and differs between a removed user and a new one with the same name. */
  readonly keyId: string;
  /** Absent for the default key. */
  readonly keyName?: string;
  /** An operator of the cluster may use every account. */
  readonly isOperator: boolean;
  /** A member has only the rights that container ACLs grant. */
  readonly isMember: boolean;
  /** A share or group that names the whole account does not include this user. Set for a member from level 8 on. */
  readonly needsOwnShare?: true;
  /** Any account admin could have chosen this name. */
  readonly addedByTenant?: true;
  /** The credential is a Keystone token. It is none of the user's keys, and must not obtain one. */
  readonly keystoneGrant?: ProjectGrant;
  /** Absent for an unrestricted key. */
  readonly restriction?: KeyRestriction;
}
