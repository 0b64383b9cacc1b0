/**
 * Decides whether a new name would give hidden content a reader. Copies, moves, multipart uploads and restores all
 * depend on `findExposure`, in every protocol. See ADR 66.
 *
 * An **arrival** is existing content under a new name. Its **source** describes who could read it before. The readers
 * of both names come from `readersOfObject`. Content that is not hidden has no source here: giving it a name in a
 * shared folder is a way to grant access.
 */
import { type ListedReader, readersBeyond } from '../../base/index.ts';
import type { ObjectAttributes } from '../core/attributes.ts';
import { settled } from '../sharing/exposure.ts';
import { EVERY_USER, type Grant, NO_GRANT } from '../sharing/grants.ts';
import { nearestShare, pathsAbove } from '../sharing/paths.ts';
import { isHidden, isRecorded } from '../sharing/readers.ts';
import { type BucketAccess, readersOfObject } from './reader-list.ts';

const OPEN: Grant = { access: 'read', text: EVERY_USER, audience: EVERY_USER };

/** A name, with everything that decides about its readers. */
export interface NameAccess extends BucketAccess {
  readonly name: string;
  readonly attributes?: ObjectAttributes | undefined;
}

/** The access that content had, in the form in which delete markers and multipart uploads store it. */
export interface RecordedAccess {
  readonly name: string;
  /** The path of the share that decided. */
  readonly sharedPath?: string | undefined;
  /** The result of `describeReaders`. */
  readonly readers?: string | undefined;
}

export interface Source {
  /** Without `recorded`, its shares and links count too. */
  readonly access: NameAccess;
  readonly recorded?: RecordedAccess;
}

export interface Exposure {
  /** A nearer share can exclude the readers of a `share` or link, but not those of an ACL, a policy or an account. */
  readonly cause: 'share' | 'bucket';
  /** The path that admits a new reader. Empty for a setting of the bucket or account. */
  readonly path: string;
}

/** What the request itself grants at the new name. */
export interface Granted {
  readonly share?: boolean;
  readonly link?: boolean;
}

/** Returns no source for content that is not hidden. During a move, it judges the shares as they will be afterwards. */
export function sourcesAt(from: NameAccess, to: NameAccess): Source[] {
  const access = settled(from, to, NO_GRANT);
  return isHidden(access) ? [{ access }] : [];
}

export function findExposure(sources: readonly Source[], to: NameAccess, granted: Granted = {}): Exposure | null {
  const isGranted = ({ cause, path }: ListedReader) =>
    path === to.name && (cause === 'share' || cause === 'link') && granted[cause];
  const readers = sources.flatMap((source) => findGained(source, to)).filter((reader) => !isGranted(reader));
  if (readers.some(({ path }) => path === '')) return { cause: 'bucket', path: '' };
  return readers[0] ? { cause: 'share', path: readers[0].path } : null;
}

function findGained({ access, recorded }: Source, to: NameAccess): ListedReader[] {
  const before = readersAt(recorded ? { ...access, find: () => null } : access);
  const after = readersAt(settled(to, access, OPEN));
  // Old versions and names disclose nothing more to a reader of the content.
  const gained = (['read', 'versions', 'list'] as const)
    .flatMap((right) => readersBeyond(after, before, right))
    .filter((reader) => readersBeyond([{ ...reader, rights: ['read'] }], before).length > 0);
  const isKnown = (reader: ListedReader) =>
    reader.path !== '' && access.account === to.account && isRecorded(recorded?.readers ?? '', entryOf(reader));
  return gained.filter((reader) => !isKnown(reader));
}

/** Includes the admins of the account, who are new readers of content from another one. */
function readersAt(access: NameAccess): ListedReader[] {
  const admins: ListedReader = { kind: 'admins', name: access.account, rights: ['read'], cause: 'policy', path: '' };
  return [admins, ...readersOfObject(access, access.name, access.attributes)];
}

/** Returns the audience of the share entry that admits the reader, or the token of a link. */
function entryOf({ kind, name, group }: ListedReader): { id: string; isLink: boolean } {
  return { id: group !== undefined ? `@${group}` : kind === 'users' ? EVERY_USER : name, isLink: kind === 'link' };
}

/**
 * Returns the folders of `to` that stand for a hidden folder of the source, outermost first. A client copies a folder
 * object by object, so a name that ends like its source identifies them. Folders with a share or link of their own, and
 * those above them, were set up on purpose and are left out.
 */
export function findCopiedFolders({ access, recorded }: Source, to: NameAccess): string[] {
  const name = recorded?.name ?? access.name;
  const hiddenBy = recorded ? recorded.sharedPath : nearestShare(name, access.find)?.name;
  if (hiddenBy === undefined) return [];
  const below = name.slice(hiddenBy.replace(/\/$/, '').length);
  const above = pathsAbove(to.name).slice(1);
  const shared = above.find((path) => to.find(path)?.grants.length || to.find(path)?.link) ?? '';
  return above
    .filter((path) => path.endsWith('/') && path.length > shared.length + 1)
    .filter((path) => below.endsWith(to.name.slice(path.length - 1)))
    .reverse();
}
