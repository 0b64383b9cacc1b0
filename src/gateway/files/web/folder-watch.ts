/** Whether a folder still exists. A file that is stored below its name would create it again. It needs no browser. */
import type { Container } from '../../../object-client/container.ts';
import { listSharedPaths } from '../../../object-client/exposure.ts';
import type { ShareRow } from '../../../object-client/share-requests.ts';
import { nowMs } from '../../web/clock.ts';
import { displayName, type Place } from './places.ts';

/** One check for each of many small files would double their requests. */
const RECENT_MS = 1000;

/** A folder exists if it has a marker or content. One that is shared in advance has neither, and accepts files. */
export async function isFolderMissing(container: Container, folder: Place): Promise<boolean> {
  const stem = folder.name.slice(0, -1);
  if (stem === '' || (await container.hasObjects(folder.name)) || (await container.probe(stem)) === 'folder')
    return false;
  const shares = await listSharedPaths(container, stem);
  const isShared = (row: ShareRow) => row.x_object_allowed_to ?? row.x_object_sharing?.replace('read=.none', '');
  return !shares?.some((row) => [stem, folder.name].includes(row.name) && isShared(row));
}

export class FolderGoneError extends Error {
  constructor(folder: Place) {
    const cause = 'it may have been renamed, moved or deleted';
    super(`The folder “${displayName(folder)}” is no longer there: ${cause}. Choose the file again in its new place.`);
  }
}

/** The checks of the uploads that the user has started together in one folder. */
export class FolderWatch {
  private readonly folder: Place;
  private seenAtMs = Number.NEGATIVE_INFINITY;

  constructor(folder: Place) {
    this.folder = folder;
  }

  /** Throws `FolderGoneError`. */
  async check(container: Container): Promise<void> {
    const startMs = nowMs();
    if (await isFolderMissing(container, this.folder)) throw new FolderGoneError(this.folder);
    this.seenAtMs = startMs;
  }

  async checkUnlessRecent(container: Container): Promise<void> {
    if (Math.abs(nowMs() - this.seenAtMs) >= RECENT_MS) await this.check(container);
  }
}
