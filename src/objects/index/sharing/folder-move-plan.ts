/**
 * Plans how the shares and links of a folder follow its objects to a new name. `folder-moves.ts` stores the changes.
 *
 * A **shared path** is a file or folder with grants or a public link; the nearest share above an object decides who
 * reads it. A **reservation** is a grant at the new path that admits no user, and names the old path. The client calls
 * the phase `begin`, moves the objects one by one, and then calls `finish`. Each call plans from the stored paths
 * alone, so a repeated move continues an interrupted one.
 *
 * 1. Each shared path of the source is checked, and sorted into one of the `PathGroups`.
 * 2. The new path of each carried share is reserved. Other objects or another share at that path refuse the move,
 *    unless the carried share only hides. A path that has an equal share already needs no reservation.
 * 3. Each share and link is carried to its new path in one step, and what is left over is cleared. `begin` only
 *    simulates this step, to check the limit of shared paths.
 *
 * Invariant: the changes may stop after any step without exposing an object. All new paths are reserved before the
 * first share arrives, so a moved object stays hidden until its share follows, and that share opens no other object. An
 * old path keeps a blocking entry if a share or link above it would otherwise open its old versions and late uploads.
 */
import { MAX_NAME_BYTES } from '../../core/records.ts';
import { findExposure, type NameAccess, sourcesAt } from '../../readers/arrivals.ts';
import type { BucketAccess } from '../../readers/reader-list.ts';
import { isLive } from '../../sharing/ended.ts';
import * as exposure from '../../sharing/exposure.ts';
import { admitsUsers, isReservation, NO_GRANT, SHARING_LIMITS } from '../../sharing/grants.ts';
import { isMovingLink, setMoving } from '../../sharing/links.ts';
import { type Folder, type FolderMove, type FolderRefusal, isWithinRights } from '../../sharing/moves.ts';
import { isTooDeep, pathsAbove, type SharedPath } from '../../sharing/paths.ts';
import { unshared } from './object-moves.ts';

export interface FolderState extends Folder {
  readonly access: Omit<BucketAccess, 'find'>;
  /** The container's paths, in key order. The plan changes them. Two folders of one container must share the map. */
  readonly paths: Map<string, SharedPath>;
  hasFile(name: string): Promise<boolean>;
  /** Unlike `hasContent`, this counts the folder's own marker. */
  exists(name: string): Promise<boolean>;
  hasContent(name: string): Promise<boolean>;
}

export interface PathWrite {
  readonly container: string;
  readonly before: SharedPath | null;
  readonly after: SharedPath;
}

/** The shared paths of the source, by what the plan does with them. */
interface PathGroups {
  /** The folders whose share or link needs a reservation at its new path, and then moves there. */
  readonly carried: SharedPath[];
  /** The share and the link of a file move in the step of that file. The plan only counts them towards the limit. */
  readonly files: SharedPath[];
  /** The paths with nothing to carry: unused blocking entries, and the reservations of a move that is taken back. */
  readonly leftovers: SharedPath[];
}

/** What the source has under the name of a shared path. */
interface PathContent {
  readonly isFile: boolean;
  readonly hasContent: boolean;
}

const prefixOf = ({ name }: Folder): string => name && `${name}/`;

const contains = (folder: Folder, container: string, name: string): boolean =>
  container === folder.container && (name === folder.name || name.startsWith(prefixOf(folder)));

const translate = (name: string, from: Folder, to: Folder): string =>
  name === from.name ? to.name : prefixOf(to) + name.slice(prefixOf(from).length);

const otherSpelling = (name: string): string => (name.endsWith('/') ? name.slice(0, -1) : `${name}/`);

export class FolderMovePlan {
  /** The writes of each change must be in one step. */
  readonly changes: PathWrite[][] = [];
  private readonly move: FolderMove;
  private readonly from: FolderState;
  private readonly to: FolderState;

  constructor(move: FolderMove, from: FolderState, to: FolderState) {
    this.move = move;
    this.from = from;
    this.to = to;
  }

  async build(): Promise<FolderRefusal | null> {
    const { move, from, to, changes } = this;
    const countBefore = to.paths.size;
    const groups = await this.groupPaths();
    if ('refused' in groups) return groups;
    const refusal = await this.planReservations(groups);
    if (refusal !== null) return refusal;
    const [reservations, countInFlight] = [changes.length, to.paths.size];
    // `begin` plans to the end too, which shows whether the result is within the limit.
    await this.planArrivals(groups);
    if (move.phase === 'begin') changes.length = reservations;
    return this.exceedsLimit(countBefore, countInFlight) ? { refused: 'sharing-limit', path: from.name } : null;
  }

  private async groupPaths(): Promise<PathGroups | FolderRefusal> {
    const { from } = this;
    const groups: PathGroups = { carried: [], files: [], leftovers: [] };
    for (const path of this.movingPaths()) {
      const { name } = path;
      const [isFile, hasContent] = await Promise.all([from.hasFile(name), from.hasContent(name)]);
      // A file with the name of the folder is no part of it.
      if (name === from.name && (isFile || !path.isFolder)) continue;
      const refused = this.findObstacle(path, { isFile, hasContent });
      if (refused !== null) return { refused, path: name };
      groups[this.classify(path, { isFile, hasContent })].push(path);
    }
    return groups;
  }

  private findObstacle(path: SharedPath, { isFile, hasContent }: PathContent): FolderRefusal['refused'] | null {
    if (this.move.phase === 'finish' && (isFile || hasContent)) return 'move-incomplete';
    if (!this.isReturning(path) && path.grants.some(isReservation)) return 'move-unfinished';
    // The link belongs to the folder that has left, and not to one that has taken its name.
    if (isMovingLink(path.link) && !this.isReserved(path.name)) return 'move-unfinished';
    return isWithinRights(path, this.move.rights) ? null : 'move-denied';
  }

  private classify(path: SharedPath, { isFile, hasContent }: PathContent): keyof PathGroups {
    if (isFile) return 'files';
    const isUnused = exposure.ownGrants(path).length === 0 && !path.link && !hasContent && !this.isReserved(path.name);
    return isUnused || this.isReturning(path) ? 'leftovers' : 'carried';
  }

  private async planReservations({ carried, leftovers }: PathGroups): Promise<FolderRefusal | null> {
    await this.coverInherited(carried);
    for (const path of leftovers) if (this.isReturning(path)) await this.resumeLink(path);
    for (const path of [...carried]) {
      const refused = await this.reserve(path);
      if (refused === null) continue;
      if (refused === 'sharing-limit' || !this.mayStay(path)) return { refused, path: path.name };
      leftovers.push(...carried.splice(carried.indexOf(path), 1));
    }
    return null;
  }

  /** A share that only hides need not follow its objects into a merge, because the step of each object hides it. */
  private mayStay({ name, grants, link }: SharedPath): boolean {
    return link === '' && !grants.some(admitsUsers) && !this.isReserved(name) && !this.isBackInSource(name);
  }

  private isBackInSource(source: string): boolean {
    const { from, to } = this;
    return contains(from, to.container, this.targetOf(source)) && !contains(from, to.container, to.name);
  }

  private async planArrivals({ carried, files, leftovers }: PathGroups): Promise<void> {
    for (const path of [...carried, ...files]) await this.carry(path);
    for (const path of leftovers) this.vacate(this.from, path);
    this.releaseRevoked();
  }

  /** The counts are the destination's shared paths before the move, and with all reservations. */
  private exceedsLimit(countBefore: number, countInFlight: number): boolean {
    if (countInFlight > Math.max(countBefore, SHARING_LIMITS.pathsInFlight)) return true;
    return this.move.phase === 'begin' && this.to.paths.size > Math.max(countBefore, SHARING_LIMITS.paths);
  }

  /** In a move into a subfolder, the paths above that subfolder and within it stay. */
  private movingPaths(): SharedPath[] {
    const { from, to } = this;
    const above = pathsAbove(to.name);
    const stays = (name: string) =>
      contains(from, to.container, to.name) && (above.includes(name) || contains(to, from.container, name));
    const paths = [...from.paths.values()].filter(isLive);
    return paths.filter(({ name }) => contains(from, from.container, name) && !stays(name));
  }

  /** Gives a folder that a share above it hides a share of its own. In a merge, each object gets one. */
  private async coverInherited(carried: readonly SharedPath[]): Promise<void> {
    const { move, from, to } = this;
    if (move.phase !== 'begin' || move.allowsExposure || from.name === '' || to.name === '') return;
    if (carried.some(({ name, grants }) => name.length <= prefixOf(from).length && grants.length > 0)) return;
    if ([to.name, prefixOf(to)].flatMap((name) => to.paths.get(name) ?? []).some(isLive) || isTooDeep(to.name)) return;
    const [source, target] = [this.endAt(from, prefixOf(from)), this.endAt(to, prefixOf(to))];
    if (findExposure(sourcesAt(source, target), target) === null) return;
    if (!(await from.hasContent(from.name)) || (await this.isOccupied(to.name))) return;
    this.changes.push([write(to, { ...to.paths.get(to.name), ...unshared(to.name, true), grants: [NO_GRANT] })]);
  }

  private async reserve(path: SharedPath): Promise<FolderRefusal['refused'] | null> {
    const { from, to } = this;
    const name = this.targetOf(path.name);
    if (name === '' || this.isBackInSource(path.name)) return 'move-conflict';
    if (isTooDeep(name) || Buffer.byteLength(name) > MAX_NAME_BYTES) return 'sharing-limit';
    const present = to.paths.get(name) ?? unshared(name, true);
    const isReserved = this.isReserved(path.name);
    if (!isReserved && present.grants.some(isReservation)) return 'move-conflict';
    const differs = (other: SharedPath | undefined) =>
      path.grants.length > 0 &&
      exposure.ownGrants(other).length > 0 &&
      !exposure.isSameShare(path.grants, other!.grants);
    if (differs(present) || (path.link && present.link)) return 'move-conflict';
    if (isReserved || (!path.link && exposure.isSameShare(path.grants, present.grants))) return null;
    const twin = to.paths.get(otherSpelling(name));
    if (present.link || twin?.link || differs(twin)) return 'move-conflict';
    const isMerge = !path.link && present.grants.length === 0 && exposure.isSameShare(path.grants, twin?.grants ?? []);
    if (isMerge && !(await to.hasFile(name))) return null;
    // A folder was empty when it was reserved, so what it has now belongs to the moved folder.
    const isOwn = pathsAbove(path.name).some((above) => this.isReserved(above));
    if (!isOwn && (await this.isOccupied(name))) return 'move-occupied';
    const grants = [...present.grants, exposure.reservationFor(from.container, path.name)];
    if (grants.length > SHARING_LIMITS.grants) return 'sharing-limit';
    this.changes.push([write(to, { ...present, grants, isFolder: true })]);
    return null;
  }

  /** The link must leave its old path first, because both paths write the entry of its token. */
  private async carry(path: SharedPath): Promise<void> {
    const { from, to } = this;
    const name = this.targetOf(path.name);
    const grants = exposure.remainderOf(this.endAt(from, path.name), path.grants);
    // The moved objects may have been deleted meanwhile.
    const link = isMovingLink(path.link) && !(await to.exists(name)) ? '' : setMoving(path.link, false);
    const arrived = exposure.withArrival(to.paths.get(name) ?? unshared(name, true), { ...path, link });
    this.changes.push([write(from, { ...path, grants, link: '' }), write(to, arrived)]);
  }

  /** A move that is taken back finds its link at the destination. The link ends if another folder is there now. */
  private async resumeLink({ name }: SharedPath): Promise<void> {
    const { from, to } = this;
    const path = to.paths.get(this.targetOf(name));
    if (path === undefined || !isMovingLink(path.link)) return;
    const isSameFolder = (await from.exists(name)) && !(await to.hasContent(path.name));
    this.changes.push([write(to, { ...path, link: isSameFolder ? setMoving(path.link, false) : '' })]);
  }

  /** Whether the path is reserved for a move in the opposite direction, which this move takes back. */
  private isReturning(path: SharedPath): boolean {
    return exposure.hasGrant(path, exposure.reservationFor(this.to.container, this.targetOf(path.name)));
  }

  /** Ends the reservations whose share was revoked during the move. */
  private releaseRevoked(): void {
    const { from, to } = this;
    for (const path of [...to.paths.values()])
      if (contains(to, to.container, path.name) && this.isReserved(translate(path.name, to, from)))
        this.vacate(to, path);
  }

  private vacate(folder: FolderState, path: SharedPath): void {
    const kept = exposure.ownGrants(path);
    const grants = kept.length > 0 ? kept : exposure.remainderOf(this.endAt(folder, path.name), path.grants);
    if (grants.length === 0 || path.grants.some(isReservation)) this.changes.push([write(folder, { ...path, grants })]);
  }

  private isReserved(source: string): boolean {
    const { from, to } = this;
    const target = contains(from, from.container, source) ? to.paths.get(this.targetOf(source)) : undefined;
    return target !== undefined && exposure.hasGrant(target, exposure.reservationFor(from.container, source));
  }

  private async isOccupied(name: string): Promise<boolean> {
    return (await this.to.hasFile(name)) || this.to.hasContent(name);
  }

  private targetOf(name: string): string {
    return translate(name, this.from, this.to);
  }

  private endAt({ access, paths }: FolderState, name: string): NameAccess {
    return { ...access, name, find: (path) => paths.get(path) };
  }
}

function write({ container, paths }: FolderState, after: SharedPath): PathWrite {
  const before = paths.get(after.name) ?? null;
  if (!isLive(after) && after.ended === undefined) paths.delete(after.name);
  else paths.set(after.name, after);
  return { container, before, after };
}
