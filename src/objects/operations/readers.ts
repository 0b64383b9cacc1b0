/** Reports the readers that an upload, a copy or a move would add, and ends the shares of deleted folders. */
import { findExposure, sourcesAt } from '../readers/arrivals.ts';
import type { EndedRevocation } from '../sharing/ended.ts';
import { admitsUsers, isReservation } from '../sharing/grants.ts';
import { activeLink, isMovingLink } from '../sharing/links.ts';
import { folderPrefix, nearestShare } from '../sharing/paths.ts';
import { describeReaders, describesHidden, findNewReaders, type Location } from '../sharing/readers.ts';
import type { ContainerContext } from './containers.ts';
import { enforce, inspectOther, isAllowed, isOwner } from './context.ts';
import { allowsEffect } from './effects.ts';
import { CHECKS_A_TURN, checkLengths, type NamedContext, openNames, rightsAt } from './moves.ts';
import { takeTurn } from './pacing.ts';
import { enforcePossibleWrite } from './possible-rights.ts';
import { ObjectError } from './types.ts';

const FIRST_OBJECT = { marker: '', limit: 1, delimiter: '', endMarker: '', reverse: false };

export interface ArrivalCheck {
  readonly action: 'upload' | 'copy' | 'move';
  /** The prefix of the folder whose readers the user has seen. It must contain all new names. */
  readonly folder: string;
  /** The container of the old names, in the same account. */
  readonly source: string;
  /** An old name is null for a file from outside the account. */
  readonly names: readonly (readonly [from: string | null, to: string])[];
}

/** Only an account admin gets the optional fields. */
export interface ReaderGain {
  /** False if the name would only lose its protection against later shares. */
  readonly hasNewReaders: boolean;
  readonly isHidden: boolean;
  /** A share without users at the new name would keep the file hidden, and the client may set one. */
  readonly canHide: boolean;
  /** The new entries of shares. */
  readonly entries?: readonly string[];
  readonly hasLink?: boolean;
  /** An ACL or a policy of the bucket opens the new name. */
  readonly isOpenBucket?: boolean;
  /** The paths that admit the new readers. */
  readonly paths?: readonly string[];
  /** None of these paths has an object, so their shares are from before a deletion, or were made in advance. */
  readonly isLeftover?: boolean;
  /** The path whose share hides the old name. */
  readonly hiddenBy?: string;
}

/**
 * The context is that of the destination. Returns null if neither container has shares. The result for a name is null
 * unless the client may write it, so it discloses nothing about other paths.
 */
export async function findReaderGains(context: ContainerContext, check: ArrivalCheck) {
  await enforcePossibleWrite(context, ['s3:PutObject']);
  checkLengths(check.names.flat().filter((name) => name !== null));
  const isLocal = check.source === context.resource.container;
  const origin = isLocal ? context : await inspectOther(context, { ...context.resource, container: check.source });
  if (isOwner(context) && ![context, origin].some(({ found }) => found.container?.hasShares)) return null;
  const targets = await openNames(context);
  const sources = isLocal ? targets : await openNames(origin);
  const folder = targets(check.folder);
  const shown = isAllowed(folder, 'write') ? folder.end : undefined;
  const emptyPaths = new Map<string, boolean>();
  const isEmpty = async (path: string) =>
    emptyPaths.get(path) ?? emptyPaths.set(path, await hasNoObject(targets(path))).get(path)!;
  const gains: (ReaderGain | null)[] = [];
  for (const [from, to] of check.names) {
    const target = targets(to);
    // An upload to an existing file gives that file a new version.
    const source = from !== null ? sources(from) : check.action === 'upload' && target.hasSharedObject ? target : null;
    const gain = gainOf(check.action, source && isAllowed(source, 'read') ? source : null, target, shown);
    let isLeftover = Boolean(gain?.paths?.length) && !gain?.isOpenBucket;
    for (const path of gain?.paths ?? []) isLeftover &&= await isEmpty(path);
    if (gains.push(gain?.paths ? { ...gain, isLeftover } : gain) % CHECKS_A_TURN === 0) await takeTurn(context);
  }
  return gains;
}

function gainOf(
  action: ArrivalCheck['action'],
  source: NamedContext | null,
  target: NamedContext,
  shown: Location | undefined,
): ReaderGain | null {
  const had = source === null ? '' : describeReaders(source.end);
  const isHidden = describesHidden(had);
  // The step of a move protects a hidden object, and a reservation is that of the move itself or refuses it.
  if (!isAllowed(target, 'write') || (action === 'move' && isHidden)) return null;
  const { find } = target.end;
  const readers = findNewReaders({ to: target.end, had, shown }).filter(({ grant, path }) => {
    const { link } = find(path)!;
    if (grant === null) return isMovingLink(link) || activeLink(link, target.wallMs) !== null;
    return action !== 'move' || !isReservation(grant);
  });
  const isOpenBucket =
    source !== null && findExposure(sourcesAt(source.end, target.end), target.end)?.cause === 'bucket';
  const hasNewReaders = readers.length > 0 || isOpenBucket;
  const own = find(target.resource.name);
  const isAdmin = isOwner(target) && allowsEffect(target, 'read-access');
  const canHide = isAdmin && isHidden && !isOpenBucket && !own?.grants.length && !own?.link;
  const hiding = isHidden ? nearestShare(source!.end.name, source!.end.find) : null;
  const isUnshared = nearestShare(target.end.name, find)?.grants.some(admitsUsers) ?? true;
  if (!hasNewReaders && !(canHide && isUnshared && !hiding!.grants.some(admitsUsers))) return null;
  if (!isAdmin) return { hasNewReaders, isHidden, canHide };
  return {
    ...{ hasNewReaders, isHidden, canHide: canHide && rightsAt(target).named, isOpenBucket },
    entries: readers.flatMap(({ grant }) => (grant && admitsUsers(grant) ? grant.text : [])),
    hasLink: readers.some(({ grant }) => grant === null),
    paths: [...new Set(readers.map(({ path }) => path))],
    ...(hiding && { hiddenBy: hiding.name }),
  };
}

async function hasNoObject({ core, resource, hasSharedObject, end }: NamedContext): Promise<boolean> {
  const { account, container, name } = resource;
  if (hasSharedObject || end.find(name)?.grants.some(isReservation)) return false;
  const query = { ...FIRST_OBJECT, prefix: folderPrefix(name) };
  return (await core.index.objects({ account, container, query })).names.length === 0;
}

/** `name` is that of a file, or a folder's prefix. Returns the number of ended shares. */
export async function endShares(context: ContainerContext, name: string): Promise<number> {
  const { account, container } = await openForRevocation(context, name);
  return context.found.container?.hasShares ? context.core.index.endShares({ account, container, name }) : 0;
}

/** Keeps a restore at or below the path from returning the revoked access. */
export async function revokeEnded(context: ContainerContext, name: string, revocation: EndedRevocation): Promise<void> {
  const { account, container } = await openForRevocation(context, name);
  if (context.found.container?.hasShares)
    await context.core.index.revokeEnded({ account, container, name, revocation });
}

async function openForRevocation(context: ContainerContext, name: string) {
  enforce(context, 'administer');
  if (context.found.container === null) throw new ObjectError('no-container');
  checkLengths([name]);
  return context.resource;
}
