/** The files that have left their names: who may read each again after a restore, and what the trash has promised. */
import { BOX, bucketOf, contains, foldersAbove, isFolder, targetOf } from '../paths.ts';
import { GROUP, STRANGER, type Step } from '../steps.ts';
import type { Access, Grant } from './grants.ts';
import { departuresOf, folderRenameOf, renameOf, type Transition } from './transition.ts';

export interface Departure {
  /** The id of the step that has deleted, replaced or moved the file. */
  readonly id: number;
  readonly cause: 'deleted' | 'replaced' | 'moved';
  readonly content: string;
  /** Its name, followed by the names from later moves of the file or its folder. */
  readonly names: string[];
  readonly formerReaders: readonly string[];
  /** The former readers that have not been revoked since, and those of later bucket settings. */
  readonly readers: Set<string>;
  /** The entries of its share, without the revoked ones. */
  entries: readonly string[];
  isHidden: boolean;
  /** The file itself has been deleted, so another file of its name is unrelated. */
  isGone: boolean;
  isPromised: boolean;
  /** No other file's history competes for its last name, so a restore must return it there. */
  isUnambiguous: boolean;
  /** The folders above it that have ceased to exist since. */
  readonly lostFolders: string[];
  /** The id of the last step that has changed its name. */
  changedBy: number;
}

export const nameOf = ({ names }: Departure): string => names.at(-1)!;

export class History {
  readonly departures: Departure[] = [];

  async record(transition: Transition, grants: readonly Grant[], revocation: Access | null): Promise<void> {
    const { step, before, after } = transition;
    for (const departure of this.departures) {
      regrant(departure, transition, grants);
      if (revocation?.covers(nameOf(departure))) revoke(departure, transition, revocation);
      if (step.kind === 'empty-trash' && departure.names.some((name) => contains(step.path, name)))
        departure.isPromised = false;
      const hasReturned = [...after.files].some(
        ([path, { content }]) => content === departure.content && before.files.get(path)?.content !== content,
      );
      if (step.kind.startsWith('restore') && hasReturned) departure.isUnambiguous = false;
    }
    for (const [path, { content }] of departuresOf(transition)) {
      const readers = await before.grantedReadersOf(path);
      const cause = renameOf(transition, path) ? 'moved' : after.files.has(path) ? 'replaced' : 'deleted';
      for (const earlier of cause === 'deleted' ? this.departures.filter((each) => nameOf(each) === path) : []) {
        // The versions of a file have its readers.
        if (earlier.cause === 'replaced' && !(earlier.isGone && earlier.isHidden))
          for (const reader of readers) earlier.readers.add(reader);
        earlier.isGone = true;
      }
      this.departures.push({
        ...{ id: step.id, cause, content, names: [path], formerReaders: readers, readers: new Set(readers) },
        ...{ entries: before.entriesAt(before.nearestShare(path)), isHidden: await before.isHidden(path) },
        ...{ isGone: cause === 'deleted', isPromised: cause !== 'moved' && contains(BOX, path) },
        ...{ isUnambiguous: true, lostFolders: [], changedBy: step.id },
      });
    }
    if (step.kind === 'move' || step.kind === 'sync') this.followMove(transition);
    for (const each of this.departures)
      each.lostFolders.push(...foldersAbove(nameOf(each)).filter((folder) => !after.folders.has(folder)));
  }

  private followMove(transition: Transition): void {
    const { step } = transition;
    if ((step.kind !== 'move' && step.kind !== 'sync') || !step.to) return;
    const folderRename = folderRenameOf(transition);
    const target = targetOf({ from: step.from, to: step.to }, step.from);
    const wasUsed = (name: string) => contains(target, name);
    const isFresh =
      isFolder(target) &&
      !transition.before.folders.has(target) &&
      !this.departures.some(({ names }) => names.some(wasUsed));
    for (const departure of this.departures) {
      if (folderRename) followLeftCopy(departure, folderRename);
      const name = nameOf(departure);
      if (contains(target, name) || (contains(step.from, name) && !(folderRename && isFresh)))
        departure.isUnambiguous = false;
      const isFileMoved = !departure.isGone && !(departure.id === step.id && departure.cause === 'replaced');
      const moved = isFileMoved ? renameOf(transition, name) : null;
      const next = folderRename && contains(step.from, name) ? targetOf(folderRename, name) : moved;
      if (next === null) continue;
      // The files of an earlier folder of this name are not those of the renamed one.
      if (departure.lostFolders.some((folder) => contains(folder, step.from))) departure.isUnambiguous = false;
      // A deleted file stays behind if its new name has a file, or the policy would give it a reader there.
      if (isOpenedByPolicy(transition, name, next) || (departure.isGone && transition.after.files.has(next))) {
        departure.isUnambiguous = false;
        if (moved === null) continue;
      }
      departure.names.push(next);
      departure.changedBy = step.id;
    }
  }
}

/** A move to another bucket leaves a deleted file, which follows the renames of its folder. */
function followLeftCopy({ names }: Departure, rename: Step<'move'>): void {
  const last = names.findLastIndex((name) => bucketOf(name) === bucketOf(rename.from));
  if (last >= 0 && last < names.length - 1 && contains(rename.from, names[last]!))
    names.splice(last + 1, 0, targetOf(rename, names[last]!));
}

function isOpenedByPolicy({ before }: Transition, from: string, to: string): boolean {
  const policy = before.policies.get(BOX);
  const [covered, other] = policy?.effect === 'Allow' ? [to, from] : [from, to];
  return policy !== undefined && contains(policy.path, covered) && !contains(policy.path, other);
}

/** A share gives a deleted file back to a former reader, but to no other. */
function regrant(departure: Departure, { step }: Transition, grants: readonly Grant[]): void {
  const { formerReaders } = departure;
  const isFormer = (reader: string) => formerReaders.includes(step.kind === 'create-user' ? STRANGER : reader);
  for (const { readers, isSetting } of grants.filter(({ covers }) => departure.names.some(covers)))
    for (const reader of readers) if (isSetting || isFormer(reader)) departure.readers.add(reader);
  if (step.kind === 'create-user' && departure.readers.has(STRANGER)) departure.readers.add(step.who);
}

function revoke(departure: Departure, { step, before }: Transition, { readers }: Access): void {
  if (step.kind === 'hide') departure.isHidden = true;
  // Revoking one entry leaves a deleted file to the users that the other entries of its share admit.
  const isOneEntry = step.kind === 'revoke' && step.who !== 'all';
  if (isOneEntry) departure.entries = departure.entries.filter((entry) => entry !== step.who);
  const kept = isOneEntry ? departure.entries.filter((entry) => entry === GROUP || entry === '*') : [];
  for (const reader of readers)
    if (!kept.some((entry) => before.usersOf(entry).includes(reader))) departure.readers.delete(reader);
}
