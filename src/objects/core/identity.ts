/** The user on whose behalf a request runs. */

export interface Identity {
  readonly account: string;
  readonly user: string;
  /** Changes with the user's key, and differs between a removed user and a new one with the same name. */
  readonly keyId: string;
  /** An operator of the cluster may use every account. */
  readonly isOperator: boolean;
  /** A member has only the rights that container ACLs grant. */
  readonly isMember: boolean;
}
