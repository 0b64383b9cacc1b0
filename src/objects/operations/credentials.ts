/**
 * A user's own keys, and the members of an account. None of this reads the object index or the store, so a revocation
 * works while they are unavailable.
 */
import {
  type AccountReset,
  ArchipelagoError,
  type CallerDescription,
  DEFAULT_KEY,
  type IssuedKey,
  type KeyDescription,
  type MemberDescription,
  type Revocation,
  SSO_KEY,
} from '../../base/index.ts';
import { s3KeysOf } from '../auth/access-keys.ts';
import type { CredentialCall } from '../auth/credential-service.ts';
import { describeKey, describeKeys, keyOfIdentity } from '../auth/user-keys.ts';
import type { Identity } from '../core/identity.ts';
import { credentialServiceOf, enforce, enforceUnrestricted, NOT_LOOKED_UP, type ObjectCore } from './context.ts';
import { countRequest } from './rate-limit.ts';
import { ObjectError } from './types.ts';

/** `withS3` adds the S3 keys of the caller's own key, never those of another one, which would outlive it. */
export async function describeCaller(core: ObjectCore, by: Identity, withS3: boolean): Promise<CallerDescription> {
  if (withS3) enforceUnrestricted(by);
  await countRequest(core, by.account);
  const { user, key, s3Secret } = await recordsOf(core, by);
  const caller = { account: by.account, user: by.user, role: user.role, key: describeKey(key, core.clock.wallMs()) };
  if (key.name === SSO_KEY) return user.sso?.displayName ? { ...caller, displayName: user.sso.displayName } : caller;
  return withS3 && s3Secret ? { ...caller, s3: s3KeysOf(s3Secret, user, key) } : caller;
}

export async function listKeys(core: ObjectCore, by: Identity): Promise<KeyDescription[]> {
  enforceUnrestricted(by);
  await countRequest(core, by.account);
  return describeKeys((await recordsOf(core, by)).user, core.clock.wallMs());
}

export async function listMembers(core: ObjectCore, by: Identity): Promise<MemberDescription[]> {
  enforceAdmin(core, by);
  await countRequest(core, by.account);
  return credentialServiceOf(core).members(by.account);
}

/** A revocation is exempt from the request rate limit, which the holder of a leaked key could use up. */
export async function changeCredentials(core: ObjectCore, call: CredentialCall): Promise<IssuedKey | Revocation> {
  const { by, change } = call;
  const { kind, name } = change;
  if (kind !== 'createKey' && kind !== 'revokeKey') enforceAdmin(core, by);
  else if (kind === 'createKey' || name !== (by.keyName ?? DEFAULT_KEY)) enforceUnrestricted(by);
  if (kind === 'createKey' || kind === 'addMember') await countRequest(core, by.account);
  const result = await credentialServiceOf(core).change(call);
  if (result === 'rate-limited') throw new ObjectError(result);
  return result;
}

/** Ends the account's keys, temporary URLs and links, and gives the caller a new default key. */
export async function resetAccountKeys(core: ObjectCore, by: Identity, key: string | null): Promise<AccountReset> {
  enforceAdmin(core, by);
  return credentialServiceOf(core).reset({ account: by.account, name: by.user, by, key });
}

/** Like a revocation, it is exempt from the request rate limit. */
export async function signOut(core: ObjectCore, token = ''): Promise<Identity> {
  const found = await core.authentication.findSession(token, core.clock.wallMs());
  if (found === null) throw new ObjectError('unauthenticated');
  if (found.record === null)
    throw new ArchipelagoError('invalid-argument', 'This token is not a session. To end it, revoke its key.');
  await credentialServiceOf(core).signOut({ by: found.identity, session: found.record });
  return found.identity;
}

/** No record of the index can affect the right to administer an account. */
export function enforceAdmin(core: ObjectCore, identity: Identity): void {
  const action = 'administer';
  const credentials = { token: undefined, isSignedWith: null, referer: undefined };
  const principal = { identity, temporaryUrl: null, referer: undefined };
  const resource = { account: identity.account, container: null, name: null };
  enforce({ core, credentials, principal, action, resource, found: NOT_LOOKED_UP }, action);
}

async function recordsOf({ authentication }: ObjectCore, by: Identity) {
  const found = await authentication.users.user(by.account, by.user);
  const key = found && keyOfIdentity(found.user, by);
  if (!found || !key) throw new ObjectError('revoked', by.account);
  return { ...found, key };
}
