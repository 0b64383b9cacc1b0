/**
 * The seal of a log. A takeover creates the empty directory `unsealed` in its new log, and sealing removes it. Sealing
 * therefore needs no free space, and a missing log is sealed.
 *
 * A seal need not survive a power failure of a single host, which also ends every owner. In a shared directory, a
 * host's cached lookup may be stale, so the owner creates a file in `unsealed`, which only the server can do.
 */
import { ArchipelagoError, type Epoch, isSystemError, type VolumeId } from '../../../base/index.ts';
import { volumeText } from '../../errors.ts';
import { epochOf, UNSEALED, volumePath } from '../layout.ts';
import type { FileStoreParts, LogParts } from '../parts.ts';
import { syncDirectory, unlessGone, unlinkIfPresent } from '../system/durability.ts';
import type { FileSystem } from '../system/file-system.ts';

/** The maximum number of attempts to remove an `unsealed` directory in which its owner keeps creating probes. */
const SEAL_ATTEMPTS = 64;

/** Gives concurrent checks different files. Only one process checks a log. */
let probes = 0;

/** Returns the paths of the logs among `names` whose epoch is below `below`. */
function logsBelow(directory: string, names: readonly string[], below: Epoch): string[] {
  return names.filter((name) => (epochOf(name) ?? below) < below).map((name) => `${directory}/${name}`);
}

/** Seals the logs among `names` whose epoch is below `below`. Throws system errors. */
export function sealLogsSync({ files }: LogParts, directory: string, names: readonly string[], below: Epoch): void {
  for (const log of logsBelow(directory, names, below)) removeMarker(files, `${log}/${UNSEALED}`);
}

function removeMarker(files: FileSystem, marker: string): void {
  for (let attempt = 0; attempt < SEAL_ATTEMPTS; attempt++) {
    try {
      // Not only probes: an NFS client renames a file that is removed while it is open.
      if (attempt > 0) for (const name of files.readdirSync(marker)) unlinkIfPresent(files, `${marker}/${name}`);
      files.rmdirSync(marker);
      return;
    } catch (error) {
      if (isSystemError(error, 'ENOENT')) return;
      if (!isSystemError(error, 'ENOTEMPTY', 'EBUSY')) throw error;
    }
  }
  throw new ArchipelagoError('unavailable', `cannot remove ${marker}: its owner keeps checking it`, {
    hint: 'try again',
  });
}

/** Implements `BlockStore.sealLog`. */
export async function sealLog(parts: FileStoreParts, volume: VolumeId, below: Epoch): Promise<void> {
  const { files, isShared } = parts;
  const directory = volumePath(parts.directory, volume);
  try {
    const names = await files.promises.readdir(directory);
    await parts.runLogTask('sealLogsSync', directory, names, below);
    if (isShared) for (const log of logsBelow(directory, names, below)) await unlessGone(syncDirectory(files, log));
  } catch (error) {
    const { path } = error as NodeJS.ErrnoException;
    if (isSystemError(error, 'ENOENT') && path === directory) return;
    throw ArchipelagoError.from(error, `sealing the log of ${volumeText(volume)} in ${directory}`);
  }
}

/** Rejects unless the server has the directory `marker`. */
async function probeMarker({ promises }: FileSystem, marker: string): Promise<void> {
  const probe = `${marker}/probe.${++probes}`;
  try {
    await promises.writeFile(probe, '', { mode: 0o600 });
    await unlessGone(promises.unlink(probe));
  } catch (error) {
    if (ArchipelagoError.from(error, probe).code !== 'no-space') throw error;
    // A server resolves the directory before it allocates a file. Opening the directory covers one that does not.
    await promises.readdir(marker);
  }
}

/** Implements `VolumeStore.isUnsealed`. */
export async function isUnsealed(parts: FileStoreParts, volume: VolumeId, epoch: Epoch, log: string): Promise<boolean> {
  const { files, isShared, mayBlock } = parts;
  const directory = volumePath(parts.directory, volume);
  const hasNoSuccessor = (names: readonly string[]) => names.every((name) => (epochOf(name) ?? 0) <= epoch);
  try {
    if (mayBlock) return files.readdirSync(log).includes(UNSEALED) && hasNoSuccessor(files.readdirSync(directory));
    if (isShared) await probeMarker(files, `${log}/${UNSEALED}`);
    else if (!(await files.promises.readdir(log)).includes(UNSEALED)) return false;
    return hasNoSuccessor(await files.promises.readdir(directory));
  } catch {
    // A missing or unreadable log counts as sealed.
    return false;
  }
}
