/** Moves within an account that carry shares and links, and expose nothing that a share hides. See ADR 57. */
import { MAX_NAME_BYTES } from '../core/records.ts';
import { readingChange } from '../policy/policy.ts';
import { forPrefix } from '../policy/prefixes.ts';
import { findExposure, type NameAccess, sourcesAt } from '../readers/arrivals.ts';
import { escapesDeny } from '../sharing/exposure.ts';
import type { AccessKeeping, Folder, FolderMove, SharingRights } from '../sharing/moves.ts';
import { nearestShare } from '../sharing/paths.ts';
import { accessOf } from './arrivals.ts';
import type { ContainerContext } from './containers.ts';
import { enforce, inspectOther, isAllowed, isOwner, type RequestContext } from './context.ts';
import { allowsEffect, granting } from './effects.ts';
import type { ObjectContext } from './objects.ts';
import { takeTurn } from './pacing.ts';
import { enforcePossibleWrite } from './possible-rights.ts';
import { readSharedPaths } from './shared-paths.ts';
import { ObjectError } from './types.ts';

export const CHECKS_A_TURN = 25;

/** `share` stands for a share or a link of the destination, and `bucket` for an ACL or a policy. */
type Exposure = 'share' | 'bucket' | null;

export interface NamedContext extends ObjectContext {
  readonly end: NameAccess;
  /** The name has an object, and a share or link of its own. */
  readonly hasSharedObject: boolean;
}

export function rightsAt(target: RequestContext): SharingRights {
  const allows = (acl: Parameters<typeof granting>[1]) => allowsEffect(granting(target, acl), 'grant-access');
  return { named: allows(undefined), everyUser: allows('authenticated-read'), links: allows('public-read') };
}

export const policyChange = (source: ObjectContext, target: ObjectContext) =>
  readingChange(
    { ...source.resource, policy: source.found.policy },
    { ...target.resource, policy: target.found.policy },
  );

export function accessKeeping(source: ObjectContext, target: ObjectContext, allowsExposure: boolean): AccessKeeping {
  return { ...policyChange(source, target), rights: isOwner(target) ? rightsAt(target) : null, allowsExposure };
}

/** Performs a part of one phase. The context is that of the source's container. */
export async function moveShares(
  context: ContainerContext,
  from: string,
  to: Folder,
  options: Pick<FolderMove, 'phase' | 'allowsExposure'>,
) {
  const { account, container } = context.resource;
  enforce(context, 'administer');
  const target = await inspectOther(context, { account, container: to.container, name: null });
  enforce(target, 'administer');
  if (context.found.container === null || target.found.container === null) throw new ObjectError('no-container');
  checkLengths([from, to.name]);
  const rights = rightsAt(forPrefix(target, to.name && `${to.name}/`));
  return context.core.index.moveShares({ account, from: { container, name: from }, to, rights, ...options });
}

/**
 * Returns what would expose each object after a move that carries nothing. The result is null unless the client may
 * read the old name and write the new one, so it discloses nothing about other paths.
 */
export async function findExposures(
  context: ContainerContext,
  container: string,
  renames: readonly (readonly [from: string, to: string])[],
): Promise<Exposure[]> {
  await enforcePossibleWrite(context, ['s3:PutObject', 's3:DeleteObject']);
  checkLengths(renames.flat());
  if (!context.found.container?.hasShares) return renames.map(() => null);
  const isLocal = container === context.resource.container;
  const sources = await openNames(context);
  const targets = isLocal ? sources : await openNames(await inspectOther(context, { ...context.resource, container }));
  const exposureOf = (from: string, to: string): Exposure => {
    const [source, target] = [sources(from), targets(to)];
    if (!isAllowed(source, 'read') || !isAllowed(target, 'write')) return null;
    if (escapesDeny(source.end, policyChange(source, target))) return 'bucket';
    return findExposure(sourcesAt(source.end, target.end), target.end)?.cause ?? null;
  };
  const exposures: Exposure[] = [];
  for (const [from, to] of renames)
    if (exposures.push(exposureOf(from, to)) % CHECKS_A_TURN === 0) await takeTurn(context);
  return exposures;
}

export function checkLengths(names: readonly string[]): void {
  if (names.some((name) => Buffer.byteLength(name) > MAX_NAME_BYTES)) throw new ObjectError('object-name');
}

/** Reads all shares of the container, and returns the context of any name in it without another lookup. */
export async function openNames(context: ContainerContext) {
  const { account, container } = context.resource;
  const paths = context.found.container?.hasShares ? await readSharedPaths(context.core, { account, container }) : null;
  const find = (path: string) => paths?.get(path);
  return (name: string): NamedContext => {
    const resource = { account, container, name };
    const sharing = { share: nearestShare(name, find), link: '', namesReader: false };
    return {
      ...context,
      permission: undefined,
      resource,
      found: { ...context.found, sharing },
      end: accessOf({ ...context, resource }, find),
      hasSharedObject: Boolean(find(name)?.object),
    };
  };
}
