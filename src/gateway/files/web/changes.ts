/**
 * The requests with which the page creates, copies, moves and deletes items. Each one that could give a file a reader
 * whom the user has not seen throws `NewReadersError` first. It needs no browser.
 */
import { forEachBounded } from '../../../base/portable.ts';
import { Container } from '../../../object-client/container.ts';
import { ignoreCodes, ignoreUnlessFatal } from '../../../object-client/failures.ts';
import {
  copyObjects,
  type RemoveOptions,
  type Revisions,
  removeObjects,
} from '../../../object-client/objects/change.ts';
import { listPages, type Session } from '../../../object-client/protocol.ts';
import { endShares, findGains, type Gain, NewReadersError } from '../../../object-client/readers.ts';
import type { ShareRow } from '../../../object-client/share-requests.ts';
import { type Entry, keyOf, locationOf, type Place, parentOf } from './places.ts';

const PARALLEL_REQUESTS = 6;
/** A folder gets a marker unless one of its first names is a file with content that stays. */
const CHECKED_NAMES = '1000';

export interface Step {
  readonly entry: Entry;
  /** The name in the destination. */
  readonly name: string;
  /** The files that the user has agreed to replace, as they were before the question. */
  replaces?: Revisions | undefined;
  /** The user has agreed that a move opens hidden files. */
  exposes?: boolean;
  /** The user has agreed to the readers of a `NewReadersError`. */
  acceptsReaders?: boolean;
  isDone?: boolean;
}

interface TransferOptions {
  readonly isMove: boolean;
  readonly shownFolder: string;
  onNotice?(message: string, plainMessage?: string): void;
  onProgress?(done: number, total: number): void;
}

const containerOf = (session: Session, { account, bucket }: Place) => new Container(session, account, bucket);

export function transferItem(session: Session, folder: Place, step: Step, options: TransferOptions): Promise<number> {
  const { entry, name, replaces, exposes = false, acceptsReaders } = step;
  const { isFolder } = entry;
  const to = { account: folder.account, container: folder.bucket, name: folder.name + name, isFolder };
  const access = { acceptsReaders, exposes };
  const conflicts = { keepsExisting: true, replaces };
  return copyObjects(session, locationOf(entry), to, { ...options, ...access, ...conflicts, isRecursive: isFolder });
}

/** `paths` are relative to the folder. */
export async function refuseNewReaders(session: Session, folder: Place, paths: readonly string[]): Promise<void> {
  const container = containerOf(session, folder);
  const arrivals = paths.map((path) => [null, folder.name + path] as const);
  const gains = await findGains(container, { action: 'upload', folder: folder.name }, arrivals);
  if (gains.length > 0) throw new NewReadersError(container, gains);
}

export async function createFolder(session: Session, folder: Place, name: string, acceptsReaders = false) {
  if (!acceptsReaders) await refuseNewReaders(session, folder, [`${name}/`]);
  await containerOf(session, folder).putFolderMarker(folder.name + name);
}

/** Ends the shares that an earlier file or folder has left at the new names. */
export async function endLeftovers(session: Session, folder: Place, gains: readonly Gain[]): Promise<void> {
  for (const path of new Set(gains.flatMap(({ isLeftover, paths = [] }) => (isLeftover ? paths : []))))
    await endShares(containerOf(session, folder), path);
}

/** Returns false if the item was no longer there. */
export async function deleteItem(session: Session, item: Entry, options: RemoveOptions): Promise<boolean> {
  const removed = removeObjects(session, locationOf(item), { ...options, isRecursive: item.isFolder });
  return Boolean(await removed.catch(ignoreCodes('not-found')));
}

/**
 * Must precede the deletion or the move of the items. A folder without a marker would vanish with its last file, and
 * its share would end.
 */
export async function keepParents(session: Session, items: readonly Entry[]): Promise<void> {
  const leaving = new Set(items.map(keyOf));
  const isLeaving = (place: Place): boolean =>
    place.name !== '' && (leaving.has(keyOf(place)) || isLeaving(parentOf(place)));
  const keep = async (folder: Place): Promise<void> => {
    if (folder.name === '') return;
    const [resource, query] = [[folder.account, folder.bucket], { prefix: folder.name, limit: CHECKED_NAMES }];
    const rows: ShareRow[] = (await listPages<ShareRow>(session, folder.bucket, resource, query).next()).value.rows;
    const stays = ({ name, bytes }: ShareRow) => bytes !== 0 && !isLeaving({ ...folder, name });
    if (rows.length === 0 || rows.some(stays)) return;
    await containerOf(session, folder).putFolderMarker(folder.name.slice(0, -1));
    await keep(parentOf(folder));
  };
  const parents = new Map(items.map(parentOf).map((parent) => [keyOf(parent), parent]));
  // A recipient may not write to the folder, and a quota may be full.
  await forEachBounded(parents.values(), PARALLEL_REQUESTS, async (each) => {
    await keep(each).catch(ignoreUnlessFatal);
  });
}
