/** The call with which a gateway finds the user of a person whom an OpenID Connect provider has authenticated. */

export interface Person {
  readonly issuer: string;
  readonly subject: string;
  /** Only for display: the person may be able to choose it. */
  readonly displayName: string | null;
}

export interface PersonQuery {
  readonly person: Person;
  /** The quota of the account that a person without a user gets. With null, no account is created. */
  readonly quota: { readonly bytes: number; readonly objects: number } | null;
}

export type PersonResult =
  | { readonly account: string; readonly name: string; readonly linkId: string }
  | 'not-linked'
  | 'suspended'
  | 'recovering'
  | 'needs-upgrade';
