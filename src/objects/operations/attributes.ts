/** Changes the tags, the ACL or the lock of a version. */

import type { Committed } from '../calls.ts';
import type { AttributeChange } from '../core/attributes.ts';
import type { VersionId } from '../core/versions.ts';
import { CANNED_ACL_HEADER } from '../policy/canned-acls.ts';
import { confirmAuthorized, enforce } from './context.ts';
import { bypassOf } from './locks.ts';
import type { ObjectContext } from './objects.ts';
import { unlessRefused } from './types.ts';
import { enforceOnVersion } from './versions.ts';

/** The default version is the current one. Naming one needs the right to use old versions. */
export async function changeAttributes(
  context: ObjectContext,
  version: VersionId | undefined,
  change: AttributeChange,
  requestsBypass = false,
): Promise<Committed> {
  const { core, resource } = context;
  if (version !== undefined) await enforceOnVersion(context, version);
  else
    enforce(withoutCannedAcl(context), Object.keys(change).every((name) => name === 'tags') ? 'write' : 'administer');
  // The body with the change may have taken long to arrive.
  await confirmAuthorized(context);
  const request = { ...resource, change, ...(version && { version }), ...bypassOf(context, requestsBypass) };
  return unlessRefused(await core.index.changeAttributes(request));
}

/** `public-read-write` lets a client tag its upload. Tags on existing content could open that to the client. */
function withoutCannedAcl(context: ObjectContext): ObjectContext {
  const { container } = context.found;
  if (container === null) return context;
  const { [CANNED_ACL_HEADER]: _, ...headers } = container.headers;
  return { ...context, found: { ...context.found, container: { ...container, headers } } };
}
