/**
 * The space that a takeover needs for its copy of the log. A store lacks it if its reserve is used up, or if it was
 * full before it had one.
 */
import type { ArchipelagoError, VolumeId } from '../../../base/index.ts';
import { storeFull } from '../../upload-gate.ts';
import { volumePath } from '../layout.ts';
import type { LogParts } from '../parts.ts';
import { readNewestLog } from './stored-logs.ts';

const MIB = 2 ** 20;

/**
 * Returns whole MiB, with at least one to spare for the small files of a log, the first journal records and the
 * registry backup.
 */
export function takeoverBytes(parts: LogParts, volume: VolumeId): number {
  const directory = volumePath(parts.directory, volume);
  try {
    const segments = readNewestLog(parts, directory)?.segments ?? [];
    return (1 + Math.ceil(segments.reduce((sum, { bytes }) => sum + bytes.byteLength, 0) / MIB)) * MIB;
  } catch {
    // There is no log yet, or it is being replaced. The caller has a lack of space to report either way.
    return MIB;
  }
}

/** Deletions and garbage collection need a takeover themselves, so the usual remedy does not help. */
export function noSpaceForTakeover(neededBytes: number, cause?: unknown): ArchipelagoError {
  const remedy = `free ${neededBytes / MIB} MiB on its file system, outside the store's directory, or enlarge it`;
  return storeFull(
    cause,
    `the store has no reserve left: ${remedy}; then reads, deletions and garbage collection work again`,
  );
}
