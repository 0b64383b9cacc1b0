/** The calls with which a gateway finds the user of a person whom a provider has authenticated, and labels users. */
import type { FoundPerson, PersonLabel } from '../../base/index.ts';
import type { Identity } from '../core/identity.ts';
import type { GranteeQuery } from '../sharing/grantees.ts';

export interface Person {
  readonly issuer: string;
  readonly subject: string;
  /** Only for display: the person may be able to choose it. */
  readonly displayName: string | null;
}

export interface PersonQuery {
  readonly person: Person;
  /** Replaces the stored label. An absent field is unknown, and stays. */
  readonly label?: Partial<PersonLabel>;
  /** The quota of the account that a person without a user gets. With null, no account is created. */
  readonly quota: { readonly bytes: number; readonly objects: number } | null;
  /** The user to create, instead of one in a random account. The person stays `not-linked` unless it is vacant. */
  readonly newUser?: { readonly account: string; readonly name: string };
}

export type PersonResult =
  | { readonly account: string; readonly name: string; readonly linkId: string }
  | 'not-linked'
  | 'suspended'
  | 'recovering';

export interface HidingChange {
  readonly shareId: string;
  readonly isHidden: boolean;
}

/** The control process serves it. */
export interface PeopleService {
  labels(call: { by: Identity; names: readonly string[] }): Promise<Record<string, PersonLabel> | 'rate-limited'>;
  findAddress(call: { by: Identity; address: string }): Promise<FoundPerson | 'rate-limited'>;
  /** Fails with `invalid-argument` for a name that has no meaning, or several. */
  checkGrantees(query: GranteeQuery): Promise<null>;
  hiddenShares(call: { by: Identity; change: HidingChange | null }): Promise<readonly string[] | 'rate-limited'>;
}
