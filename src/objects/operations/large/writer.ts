/** The current rights of the user who stored a manifest. */

import type { Identity } from '../../core/identity.ts';
import type { ObjectKey } from '../../core/keys.ts';
import type { ObjectRecord } from '../../core/records.ts';
import { hasUserRights } from '../../core/writers.ts';
import { isVirtual, type ObjectCore, type RequestContext } from '../context.ts';
import { allowsEffect } from '../effects.ts';

/** Returns null for an anonymous or a removed writer. */
export async function findWriter({ authentication }: ObjectCore, { writer }: ObjectRecord): Promise<Identity | null> {
  const [account = '', user = ''] = writer?.split(':') ?? [];
  return writer === undefined ? null : authentication.identityOf(account, user);
}

/** A virtual container shows an operator more than it shows an owner, so there the segment must also be visible. */
export async function mayReadSegment(segment: RequestContext<ObjectKey>): Promise<boolean> {
  const { core, principal, resource } = segment;
  if (!allowsEffect(segment, 'read-content')) return false;
  if (!isVirtual(core, resource)) return true;
  return (await core.virtual.object(resource.account, resource.container, resource.name, principal.identity!)) !== null;
}

/**
 * Another user can store a static manifest below the prefix of a dynamic one at any time, and so lead it to other
 * containers. Returns the writer of `dynamic`, who must be allowed to read the segments of `nested`. Returns null if
 * they were authorized when one of the two was stored.
 */
export async function writerToAuthorize(
  reader: RequestContext,
  dynamic: ObjectRecord,
  nested: ObjectRecord,
): Promise<RequestContext | null> {
  if (nested.writer === dynamic.writer && hasUserRights(dynamic)) return null;
  const identity = hasUserRights(dynamic) ? await findWriter(reader.core, dynamic) : null;
  // A removed writer or a restricted key has no rights left to check. `enforceRenewal` guards the time.
  const isRemoved = identity === null && dynamic.writer !== undefined;
  if (isRemoved && nested.modifiedAtMs <= dynamic.modifiedAtMs) return null;
  return { ...reader, principal: { identity, temporaryUrl: null, referer: reader.principal.referer } };
}
