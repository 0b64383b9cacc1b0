/**
 * The link and the share of a folder end in the step that removes its last file, so they never open a new folder of
 * that name. The folder's own marker `NAME/` keeps its share, as for an emptied inbox. No other marker keeps anything,
 * because rclone leaves them behind. A folder without files ends with its last marker.
 */
import type { Clock } from '../../../base/index.ts';
import type { TableEntry } from '../../../mapper/index.ts';
import { audienceKey, type ObjectKey, objectKey, placeOf, shareKey } from '../../core/keys.ts';
import { objectOf } from '../../object-codec.ts';
import { type MoveEnd, originOf } from '../../sharing/exposure.ts';
import { isFolderLink, isMovingLink, setMoving } from '../../sharing/links.ts';
import { folderPrefix, isFile, isKeptInbox, pathsAbove, type SharedPath } from '../../sharing/paths.ts';
import { countedAudiences, sharedPathOf, tallyKey } from '../../sharing/records.ts';
import { noteRevocation } from '../revocations.ts';
import type { Step } from '../step.ts';
import { afterDeletion } from './ended-access.ts';
import { endShare, isEndable, storePath } from './share-steps.ts';

/** The folders whose shares and links a step's move is carrying to a reserved path. */
const carriedFolders = new WeakMap<Step, readonly string[]>();

/** Decides at the end of the step, which may also store another version or the new name of the removed object. */
export function endLinksOfEmptied(step: Step, clock: Clock, removed: ObjectKey): void {
  step.need(folderKeysOf(removed));
  step.changeAtEnd(() => {
    noteLostMarker(step, clock, removed);
    const endsShare = (path: SharedPath) =>
      !carriedFolders.get(step)?.includes(path.name) && isDue(step, removed, path);
    for (const path of findEmptied(step, removed, (each) => hasFolderLink(each) || endsShare(each))) {
      const key = { ...removed, name: path.name };
      if (hasFolderLink(path)) storePath(step, clock, key, path, afterDeletion(step, removed, path, { link: '' }));
      if (endsShare(path)) endShare(step, clock, key);
      // A restore from a backup would otherwise return them, whatever has the folder's name by then.
      noteRevocation(step, clock, removed, 'folderLink');
    }
  });
}

/** A share or link whose new path is reserved must last until its move finishes. Meanwhile the link serves nothing. */
export function suspendLinksOfMoved(step: Step, clock: Clock, from: MoveEnd, to: MoveEnd): void {
  const [source, target] = [from, to].map((end) => ({ ...end, name: folderPrefix(end.name) })) as [MoveEnd, MoveEnd];
  const origins = pathsAbove(target.name).flatMap((path) => originOf(target, path, source) ?? []);
  if (origins.length === 0) return;
  carriedFolders.set(step, origins);
  for (const path of findEmptied(step, from, (each) => hasFolderLink(each) && origins.includes(each.name)))
    storePath(step, clock, { ...from, name: path.name }, path, { ...path, link: setMoving(path.link, true) });
}

const hasFolderLink = ({ link }: SharedPath): boolean => isFolderLink(link) && !isMovingLink(link);

/** Clients may delete the marker of a folder before its files. */
function noteLostMarker(step: Step, clock: Clock, removed: ObjectKey): void {
  const original = step.original(objectKey(removed));
  if (!step.supports('completeRevocations') || original === null || isFileEntry(original)) return;
  const folder = folderPrefix(removed.name);
  for (const name of [folder, folder.slice(0, -1)].filter(Boolean)) {
    const path = sharedPathOf(step.get(shareKey({ ...removed, name })));
    if (path && isKeptInbox(path)) storePath(step, clock, { ...removed, name }, path, { ...path, hasLostMarker: true });
  }
}

/** Whether the share ends if its folder is empty. It also covers a file with the name of the folder. */
function isDue(step: Step, place: ObjectKey, path: SharedPath): boolean {
  if (!step.supports('completeRevocations') || !isEndable(path) || isKeptInbox(path)) return false;
  const [own, marker] = [path.name, folderPrefix(path.name)].map((name) => step.get(objectKey({ ...place, name })));
  return marker === null && !(own && isFileEntry(own));
}

/** Innermost first. The name may be the marker of a folder, with or without its slash. */
export const folderKeysOf = (key: ObjectKey): Uint8Array[] =>
  pathsAbove(folderPrefix(key.name)).map((name) => shareKey({ ...key, name }));

export const isFileEntry = (entry: TableEntry): boolean => isFile(placeOf(entry.key).name, objectOf(entry));

function findEmptied(step: Step, removed: ObjectKey, isAffected: (path: SharedPath) => boolean): SharedPath[] {
  const removedKey = objectKey(removed);
  const matches = (entry: TableEntry) => isFileEntry(entry) || !isFileEntry(step.original(removedKey)!);
  const paths = folderKeysOf(removed).flatMap((key) => sharedPathOf(step.get(key)) ?? []);
  step.need(paths.flatMap(({ name }) => [name, folderPrefix(name)]).map((name) => objectKey({ ...removed, name })));
  const emptied = paths
    .filter(isAffected)
    .filter(
      ({ name }) =>
        !step.hasAny({ prefix: objectKey({ ...removed, name: folderPrefix(name) }), removed: removedKey, matches }),
    );
  const audiences = new Set(emptied.flatMap((path) => [...countedAudiences(path)]));
  if (emptied.length > 0)
    step.need([tallyKey(removed), ...Array.from(audiences, (each) => audienceKey(each, removed))]);
  return emptied;
}
