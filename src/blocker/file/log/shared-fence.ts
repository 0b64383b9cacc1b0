/**
 * Detects that an owner has been superseded in a directory that several hosts share. A host's cached directory listing
 * may be stale, so only the server is authoritative, and clients always send an exclusive create to it.
 *
 * Before it fences anything, a new owner removes the `claims` directories of all previous owners (`takeover.ts`). It
 * spares only an empty one, in a handover. So the owner creates a file there, and then lists the logs once. For as long
 * as that file exists, no takeover has completed, and a check is one call that writes nothing.
 */
import { constants } from 'node:fs';
import { dirname } from 'node:path';
import { CoalescedRuns, type Epoch, isSystemError, type VolumeId } from '../../../base/index.ts';
import { FENCE_COPIES, PROBE_FILE } from '../layout.ts';
import type { LogParts } from '../parts.ts';
import { closeFile, openFile } from '../system/durability.ts';
import { refuseStale } from './takeover.ts';

const EXCLUSIVE = constants.O_WRONLY | constants.O_CREAT | constants.O_EXCL;

/** A run rejects with `stale-epoch`, or with a system error: ENOENT or ESTALE if the directory is gone. */
export function fenceChecks(parts: LogParts, logDirectory: string, volume: VolumeId, epoch: Epoch): CoalescedRuns {
  const { files } = parts;
  const list = async () => refuseStale(await files.promises.readdir(dirname(logDirectory)), volume, epoch);
  // The listing of a local directory is never stale.
  if (!parts.isShared) return new CoalescedRuns(list);
  let isListed = false;
  return new CoalescedRuns(async () => {
    try {
      const fd = await openFile(files, `${logDirectory}/${FENCE_COPIES}/${PROBE_FILE}`, EXCLUSIVE);
      isListed = false;
      await closeFile(files, fd);
    } catch (error) {
      if (!isSystemError(error, 'EEXIST')) throw error;
    }
    if (isListed) return;
    await list();
    isListed = true;
  });
}
