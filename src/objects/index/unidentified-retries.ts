import type { TableEntry } from '../../mapper/index.ts';
import type { Attempt } from '../calls.ts';
import { type Conditions, evaluateConditions } from '../core/conditions.ts';
import { type ObjectKey, tombstoneKey } from '../core/keys.ts';
import type { Tombstone } from '../core/records.ts';
import { tombstoneOf } from '../object-codec.ts';
import type { ObjectServiceOptions } from './object-service.ts';
import type { ObjectState } from './replace-object.ts';
import type { Step } from './step.ts';

export function tombstoneKeys(place: ObjectKey, upload: string, attempt: Attempt | null): Uint8Array[] {
  return attempt === null ? [tombstoneKey(place, upload)] : [];
}

export function retryProof(step: Step, place: ObjectKey, upload: string, attempt: Attempt | null): TableEntry | null {
  return attempt === null ? step.get(tombstoneKey(place, upload)) : null;
}

/** Returns the tombstone only if a request with these conditions could have been applied to its object. */
export function matchingTombstone(entry: TableEntry | null, { match }: Conditions): Tombstone | null {
  const tombstone = tombstoneOf(entry);
  return match === undefined || evaluateConditions({ match }, tombstone) === 'met' ? tombstone : null;
}

/** With versions there may be no tombstone, so such a request is refused. Its client then sends a new one. */
export function mayRepeat({ expectsIds }: ObjectServiceOptions, attempt: Attempt | null, { container }: ObjectState) {
  return attempt === null && expectsIds === true && container?.versioning !== undefined;
}
