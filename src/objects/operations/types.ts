/** The results and errors that the operations of the object core share. */

import type { ListedContainer, ListedObject, Refusal, Refused } from '../calls.ts';
import type { Identity } from '../core/identity.ts';
import type { StoredObject } from '../data/stored-object.ts';

export type ObjectErrorReason =
  | Refusal
  | ('part-number' | 'part-order' | 'bad-part' | 'small-part')
  | ('manifest-by-url' | 'manifest-reach' | 'bad-manifest' | 'too-many-segments')
  | ('unauthenticated' | 'forbidden' | 'bad-signature' | 'read-only' | 'rate-limited')
  | ('account-name' | 'container-name' | 'object-name' | 'too-large' | 'md5-mismatch' | 'bad-range')
  | ('block-count' | 'block-length' | 'too-many-blocks' | 'hashmap-mismatch' | 'hashmaps-busy')
  | ('manifest-account' | 'own-segment' | 'needed-segment' | 'other-policy' | 'restricted-key' | 'no-class');

/** A request that the core refuses. Failures of the cluster or the store are `ArchipelagoError`s instead. */
export class ObjectError extends Error {
  readonly reason: ObjectErrorReason;
  /** The account to which access was denied. */
  readonly account: string | undefined;

  constructor(reason: ObjectErrorReason, account?: string) {
    super(reason);
    this.reason = reason;
    this.account = account;
  }
}

/** Returns the result of a call to the object index, or throws its refusal. */
export function unlessRefused<Result extends object | null>(result: Result | Refused): Result {
  if (result !== null && 'refused' in result) throw new ObjectError(result.refused);
  return result;
}

/** Read-only containers that are not in the object index, such as `snapshots`. Lists are in byte order. */
export interface VirtualContainers {
  /** Whether the name is reserved for a virtual container, in every account. */
  has(container: string): boolean;
  containers(account: string, reader: Identity): Promise<ListedContainer[]>;
  /** Returns null if the container does not exist. */
  objects(account: string, container: string, reader: Identity): Promise<ListedObject[] | null>;
  object(account: string, container: string, name: string, reader: Identity): Promise<StoredObject | null>;
}
