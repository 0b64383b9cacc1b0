/** `objects cp`, `mv` and `rm`. No content passes through the client. */
import { ArchipelagoError, batchesOf, forEachBounded } from '../../base/portable.ts';
import { Container, type Headers, type RemoteObject } from '../container.ts';
import { Failures } from '../failures.ts';
import { type ObjectLocation, prefixOf } from '../location.ts';
import type { Session } from '../protocol.ts';
import { amendError, GatewayError, partsOf } from '../responses.ts';
import { withoutSegments } from '../segments.ts';
import { cliOnly, phrase } from '../wording.ts';
import { type ArrivalOptions, prepareArrivals } from './arrivals.ts';
import { withSharesOf } from './deleted-shares.ts';
import { deletionHeaders, newDeletionId } from './deletions.ts';
import { missingError } from './list.ts';
import { ReplacementGuard, type ReplacementOptions } from './replacements.ts';
import { type MoveOptions, ShareMove } from './share-move.ts';

const PARALLEL_REQUESTS = 16;
const DELETED_AT_ONCE = 500;
/** Swift's copies inherit the expiry time of their source. */
const LASTING: Headers = { 'x-remove-delete-at': 'true' };

export interface ChangeOptions {
  readonly isRecursive?: boolean;
  readonly versionId?: string | undefined;
  onProgress?(done: number, total: number): void;
}

interface CopyOptions extends ChangeOptions, MoveOptions, ArrivalOptions, ReplacementOptions {}

export type { Revisions } from './replacements.ts';

export interface RemoveOptions extends ChangeOptions {
  /** The id under which the trash lists the objects. The default is a new one. */
  readonly deletionId?: string;
  /** Receives all names before the first is deleted. */
  onSelect?(): void;
}

/** What a path stands for. */
interface Selection {
  /** What has the path's own name. `forbidden` is an object that the user may be allowed to change, but not to read. */
  readonly own: Awaited<ReturnType<Container['probe']>>;
  readonly below: readonly RemoteObject[];
  /** A folder's marker is among them. */
  readonly names: readonly string[];
}

/** Returns the number of copied or moved objects. */
export async function copyObjects(
  session: Session,
  from: ObjectLocation,
  to: ObjectLocation,
  options: CopyOptions,
): Promise<number> {
  const { versionId, isMove = false } = options;
  const source = new Container(session, from.account, from.container);
  const target = new Container(session, to.account, to.container);
  const shares =
    isMove && from.account === to.account
      ? new ShareMove({ container: source, name: from.name }, { container: target, name: to.name }, options)
      : null;
  const found = await select(source, from, options, isMove).catch(async (error) => {
    // An interrupted move may have left only its shares.
    if (error instanceof ArchipelagoError && error.code === 'not-found' && (await shares?.finish())) return null;
    throw error;
  });
  if (found === null) return 0;
  const selection = isMove && source.describe() === target.describe() ? withoutArrived(found, from, to) : found;
  if (selection.own === 'deleted')
    throw new GatewayError(
      'not-found',
      phrase`version ${String(versionId)} of ${source.path(from.name)} is a delete marker`,
      {
        hint: 'copy the version before it',
      },
    );
  const isRestore =
    versionId !== undefined && source.describe(from.name) === target.describe(to.name) && from.isFolder === to.isFolder;
  const targets = isRestore
    ? new Map(selection.names.map((name) => [name, name]))
    : await targetNames(selection, from, target, to);
  if (source.describe() === target.describe() && versionId === undefined) refuseOverlap(source, targets);
  if (isMove) await refuseSegments(source, from.name, selection);
  if (await target.isCreatable()) await target.create();
  const markers = new Set(selection.below.filter((each) => each.isFolderMarker).map((each) => each.name));
  const renames = [...targets].filter(([, newName]) => newName !== '');
  const isMarker = (name: string) => markers.has(name) || (name === from.name && found.own === 'folder');
  const guard = new ReplacementGuard(source, target, options);
  const isGuarded = await guard.applies(!to.isFolder && selection.below.length === 0);
  const files = renames.filter(([name]) => !isMarker(name));
  if (isGuarded && selection.below.length > 0) await guard.refuseExisting(prefixOf(to), files);
  const roots = { from: { container: source, name: from.name }, to: { container: target, name: to.name } };
  const accessHeaders = await prepareArrivals({ ...roots, renames, isMarker }, options);
  await shares?.begin(renames, from.isFolder || found.own === 'folder' || found.below.length > 0);
  const count = await forEachName(selection.names, isMove ? 'moved' : 'copied', options, async (name) => {
    const newName = targets.get(name)!;
    // A container needs no folder marker.
    if (newName === '') return isMove ? source.delete(name) : undefined;
    for (const each of markers.has(name) ? new Set([newName, newName.replace(/(.)\/$/s, '$1')]) : [])
      if ((await target.probe(each)) === 'object' && each !== targets.get(name.slice(0, -1)))
        throw notFolderError(target, each);
    const headers = { ...(isMove ? shares?.headers : LASTING), ...accessHeaders(newName) };
    const copy = (conditions: Headers) =>
      target.copy({ container: source, name, versionId, isMove }, newName, { ...headers, ...conditions });
    await (isGuarded && !isMarker(name) ? guard.transfer([name, newName], copy) : copy({}));
  }).catch((error) => Promise.reject(shares?.hasBegun ? unfinishedError(error) : error));
  if (shares?.hasBegun) await shares.finish();
  await shares?.reportLostTrash();
  return count;
}

/** A repeated move into a subfolder must not move the same objects one level further. */
function withoutArrived(selection: Selection, from: ObjectLocation, to: ObjectLocation): Selection {
  if (to.name === from.name || !to.name.startsWith(prefixOf(from))) return selection;
  const hasArrived = ({ name, isFolderMarker }: RemoteObject) =>
    name.startsWith(prefixOf(to)) || (name === to.name && isFolderMarker);
  const arrived = new Set(selection.below.filter(hasArrived).map(({ name }) => name));
  const below = selection.below.filter(({ name }) => !arrived.has(name));
  return { ...selection, below, names: selection.names.filter((name) => !arrived.has(name)) };
}

function unfinishedError(error: unknown): unknown {
  if (!(error instanceof ArchipelagoError)) return error;
  const repeat = [cliOnly('repeat the command to finish the move'), 'any shares and links of the folder move last'];
  return amendError(error, error.code, [...partsOf(error).clauses, ...repeat]);
}

/** Returns the number of deleted objects or versions. */
export async function removeObjects(
  session: Session,
  location: ObjectLocation,
  options: RemoveOptions,
): Promise<number> {
  const container = new Container(session, location.account, location.container);
  const path = location.isFolder || options.isRecursive ? prefixOf(location) : location.name;
  return withSharesOf(container, path, options, () => removeSelected(container, location, options));
}

async function removeSelected(container: Container, location: ObjectLocation, options: RemoveOptions): Promise<number> {
  const { own, below, names } = await select(container, location, options, false);
  const folder = own === 'folder' || below.length > 0 ? location.name : '';
  const headers = deletionHeaders(options.deletionId ?? newDeletionId(), folder);
  options.onSelect?.();
  const deleteOne = (name: string) => container.delete(name, options.versionId, headers);
  // A bulk delete would report the read-only snapshots as missing.
  if (names.length <= PARALLEL_REQUESTS || container.name === 'snapshots')
    return forEachName(names, 'deleted', options, deleteOne);
  const remaining: string[] = [];
  let deleted = 0;
  for (const batch of batchesOf(names, DELETED_AT_ONCE)) {
    const refused = await container.deleteAll(batch, headers);
    remaining.push(...refused);
    deleted += batch.length - refused.length;
    options.onProgress?.(deleted, names.length);
  }
  // Single requests also work through a share, and their errors have a cause.
  return forEachName(remaining, 'deleted', options, deleteOne, deleted);
}

/** Without `isRecursive`, a name means its object if there is one. `takesFolder` then allows a folder otherwise. */
async function select(
  container: Container,
  location: ObjectLocation,
  { isRecursive, versionId }: ChangeOptions,
  takesFolder: boolean,
): Promise<Selection> {
  if (versionId !== undefined) return selectVersion(container, location, versionId);
  const { name, isFolder } = location;
  const subject = container.path(name);
  const own = name === prefixOf(location) ? 'missing' : await container.probe(name);
  const single = { own, below: [], names: [name] };
  if (!isFolder && !isRecursive && (own === 'object' || (own === 'forbidden' && !takesFolder))) return single;
  const { objects: below } = await container.list(prefixOf(location));
  const hasOwn = own === 'folder' || (own === 'object' && !isFolder);
  if (name !== '' && below.length === 0 && !hasOwn) {
    if (own === 'forbidden' && !isFolder) return single;
    throw missingError(container.path(isFolder ? prefixOf(location) : name));
  }
  const hasContent = below.some((each) => !each.isFolderMarker || each.name !== prefixOf(location));
  if (!isRecursive && !takesFolder && (name === '' || hasContent))
    throw new GatewayError('invalid-argument', phrase`${subject} is a ${name === '' ? 'bucket' : 'folder'}`, {
      hint: [cliOnly('pass --recursive for all objects in it')],
    });
  return { own, below, names: [...below.map((object) => object.name), ...(hasOwn ? [name] : [])] };
}

async function selectVersion(container: Container, location: ObjectLocation, versionId: string): Promise<Selection> {
  const name = location.isFolder ? prefixOf(location) : location.name;
  const hint = [cliOnly('`archipelago objects ls --versions` lists the versions')];
  // The server would take an empty id for the current version.
  if (!/^(\d+|null)$/.test(versionId))
    throw new GatewayError('invalid-argument', `'${versionId}' is not a version id`, { hint });
  if (name === '') throw new GatewayError('invalid-argument', '--version-id needs the path of one object', { hint });
  const own = await container.probe(name, versionId);
  if (own !== 'missing') return { own, below: [], names: [name] };
  throw new GatewayError('not-found', phrase`${container.path(name)} has no version ${versionId}`, { hint });
}

/** As in `sync`, a folder stands for its content, and an object goes into a destination that ends with a slash. */
async function targetNames(
  { own, below, names }: Selection,
  from: ObjectLocation,
  target: Container,
  to: ObjectLocation,
) {
  const targets = new Map(names.map((name) => [name, prefixOf(to) + name.slice(prefixOf(from).length)]));
  const nameless = below.find(({ name, isFolderMarker }) => !isFolderMarker && targets.get(name) === '');
  if (nameless !== undefined)
    throw new GatewayError('conflict', phrase`the object '${nameless.name}' would have no name in ${target.path()}`, {
      hint: 'choose a folder as the destination',
    });
  if (!targets.has(from.name)) return targets;
  const name = to.isFolder && own !== 'folder' ? prefixOf(to) + from.name.split('/').at(-1) : to.name;
  const present = name === '' ? 'missing' : await target.probe(name);
  if (own === 'folder' && present === 'object') throw notFolderError(target, name);
  // Most folders have no marker. Each object that is meant to go into one would replace the previous object.
  if (own !== 'folder' && (present === 'folder' || (present === 'missing' && (await target.hasObjects(`${name}/`)))))
    throw new GatewayError('conflict', phrase`${target.path(name)} is a folder`, {
      hint: [cliOnly('end the destination with a slash to put the object into it')],
    });
  if ([...targets].some(([other, newName]) => other !== from.name && newName === name && name !== ''))
    throw new GatewayError('conflict', phrase`two objects would become ${target.path(name)}`, {
      hint: [cliOnly('end the source with a slash to select only the folder')],
    });
  return targets.set(from.name, name);
}

function notFolderError(container: Container, name: string): ArchipelagoError {
  return new GatewayError('conflict', phrase`${container.path(name)} is not a folder`, {
    hint: 'remove that object, or choose another destination',
  });
}

/** An object that is both a source and a target could be overwritten before it is read. */
function refuseOverlap(container: Container, targets: ReadonlyMap<string, string>): void {
  const both = [...targets.values()].find((name) => targets.has(name));
  if (both === undefined) return;
  throw new GatewayError('invalid-argument', phrase`${container.path(both)} is both a source and a destination`, {
    hint: 'choose another destination',
  });
}

/** A manifest refers to its segments by name. */
async function refuseSegments(container: Container, name: string, { own, below }: Selection): Promise<void> {
  const manifests = below.filter(({ merkleHash, bytes }) => merkleHash === null || bytes === 0);
  const free = new Set(
    await withoutSegments(container, below, own === 'object' ? [...manifests, { name }] : manifests),
  );
  const segment = below.find((object) => !free.has(object));
  if (segment === undefined) return;
  throw new GatewayError('conflict', phrase`${container.path(segment.name)} is a segment of a large object`, {
    hint: [
      'nothing was moved',
      cliOnly('copy the folder with `archipelago objects cp --recursive`, and then remove it'),
    ],
  });
}

async function forEachName(
  names: readonly string[],
  verb: string,
  { onProgress }: ChangeOptions,
  work: (name: string) => Promise<void>,
  doneBefore = 0,
): Promise<number> {
  const failures = new Failures();
  const total = doneBefore + names.length;
  let done = doneBefore;
  await forEachBounded(names, PARALLEL_REQUESTS, async (name) => {
    await work(name).catch((error) => failures.add(error));
    onProgress?.(++done, total);
  });
  const progress = { done: total - failures.count, total };
  if (total > 1) failures.check([`${progress.done} of ${total} objects were ${verb}`], progress);
  else failures.check();
  return total;
}
