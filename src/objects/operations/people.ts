/** The labels of users, the look-up of an address, and the shares that a recipient has hidden. */
import type { HidingChange, PeopleService } from '../auth/people.ts';
import type { Identity } from '../core/identity.ts';
import { credentialServiceOf, enforceUnrestricted, type ObjectCore } from './context.ts';
import { enforceAdmin } from './credentials.ts';
import { countRequest } from './rate-limit.ts';
import { ObjectError } from './types.ts';

export async function labelPeople(core: ObjectCore, by: Identity, names: readonly string[]) {
  refuseConfined(by);
  return admitted(await (await serviceOf(core, by)).labels({ by, names }));
}

/** Only a user who can share may look up an address. */
export async function findAddress(core: ObjectCore, by: Identity, address: string) {
  enforceAdmin(core, by);
  return admitted(await (await serviceOf(core, by)).findAddress({ by, address }));
}

/** Returns the ids, after the change if there is one. */
export async function hiddenShares(core: ObjectCore, by: Identity, change: HidingChange | null) {
  if (change === null) refuseConfined(by);
  else enforceUnrestricted(by);
  return admitted(await (await serviceOf(core, by)).hiddenShares({ by, change }));
}

/** A key for one bucket sees no other account. */
function refuseConfined({ restriction }: Identity): void {
  if (restriction?.bucket) throw new ObjectError('restricted-key');
}

async function serviceOf(core: ObjectCore, by: Identity): Promise<PeopleService> {
  await countRequest(core, by.account);
  return credentialServiceOf(core).people;
}

function admitted<Result>(result: Result | 'rate-limited'): Result {
  if (result === 'rate-limited') throw new ObjectError('rate-limited');
  return result;
}
