import { ArchipelagoError, crc32, EMPTY, type Epoch, isSystemError, type VolumeId } from '../../../base/index.ts';
import { volumeText } from '../../errors.ts';
import type { JournalSegment } from '../../store.ts';
import {
  BOOT,
  CACHE,
  cacheName,
  cacheNameOfBoot,
  cacheNameOfMount,
  epochOf,
  FAILURES,
  HEADER,
  MOUNT,
  NEW_HEADER,
  OWNER,
  SETTLED,
  segmentOf,
  UNSYNCED,
  volumePath,
} from '../layout.ts';
import type { LogParts } from '../parts.ts';
import { readOrNull } from '../system/durability.ts';
import type { FileSystem } from '../system/file-system.ts';
import { hasSillyRename } from '../system/nfs-rename.ts';
import { parseOwner } from '../system/owner-process.ts';
import { decodeLostWrites, LOST, type LostWrites } from './lost-writes.ts';

export interface StoredLogContent {
  readonly header: Uint8Array | null;
  readonly segments: readonly JournalSegment[];
  /** True if a dead owner may have left data in the page cache that has not been synced since. */
  readonly unsynced: boolean;
}

export interface TrustedLog {
  readonly path: string;
  readonly epoch: Epoch;
  readonly isOfThisBoot: boolean;
  /** True if the log's unsynced writes are still in the page cache, or went straight to the server's disk. */
  readonly isCached: boolean;
  readonly mount: string;
}

interface FoundLogs {
  /** The newest valid log, or null. */
  readonly source: TrustedLog | null;
  /** A newer log that is damaged: its write-back failed, and the page cache has dropped the data. */
  readonly damaged: TrustedLog | null;
}

/** The maximum number of reads of a log whose owner, presumed dead, keeps replacing the header. */
export const READ_ATTEMPTS = 8;

/** Returns the header of the newest valid log, or null. */
export function readNewestHeader(parts: LogParts, volume: VolumeId): Uint8Array | null {
  const directory = volumePath(parts.directory, volume);
  try {
    const source = findNewestLog(parts, directory);
    return source && readHeader(parts.files, source.path);
  } catch (error) {
    // The volume was never owned, was just removed, or a new owner's log replaced this one during the read.
    if (isSystemError(error, 'ENOENT')) return null;
    throw ArchipelagoError.from(error, `reading the header of ${volumeText(volume)} in ${directory}`);
  }
}

/** `directory` is that of the volume. Throws system errors. */
export function findNewestLog(parts: LogParts, directory: string): TrustedLog | null {
  return findLogs(parts, directory, parts.files.readdirSync(directory)).source;
}

/** A new owner removes the previous log file by file, so the caller must check that it is still the newest. */
export function readNewestLog(
  parts: LogParts,
  directory: string,
): (TrustedLog & StoredLogContent & { readonly lost: LostWrites | null }) | null {
  const source = findNewestLog(parts, directory);
  return source && { ...source, ...readLog(parts.files, source.path), lost: readLost(parts.files, source) };
}

/** `isSynced` is false if a sync of the file system has reported an error since the log was written. */
export function isWrittenBack({ files }: LogParts, path: string, isSynced: boolean): boolean {
  if (isSynced && !files.readdirSync(path).includes(LOST) && isIntact(files, path)) return true;
  // The owner is running, and has modified its copy after settling it.
  return files.readdirSync(path).includes(SETTLED);
}

/** Finds a volume's newest valid log. A log is valid if it is settled, or still intact in the page cache. */
export function findLogs(parts: LogParts, directory: string, names: readonly string[]): FoundLogs {
  let damaged: TrustedLog | null = null;
  const logs = names.filter((name) => epochOf(name) !== null).sort();
  const mountNow = parts.files.mountOf(directory);
  for (const name of logs.reverse()) {
    const path = `${directory}/${name}`;
    const log = { path, epoch: epochOf(name) as Epoch, ...cacheOfLog(parts, path, mountNow) };
    const { isCached } = log;
    const isSettled = () => parts.files.readdirSync(path).includes(SETTLED);
    // The log may settle during this check, and its owner may then modify it.
    if (isSettled() || (isCached && (isIntact(parts.files, path) || isSettled()))) return { source: log, damaged };
    if (isCached) damaged ??= log;
  }
  return { source: null, damaged };
}

/** The last segment that an owner copied, and the checksum of the copied header and segments. */
export interface CopyChecksum {
  readonly upTo: number;
  readonly sum: number;
}

export function readCopied(files: FileSystem, path: string): CopyChecksum | null {
  const { copied = null } = JSON.parse(readOrNull(files, `${path}/${OWNER}`)?.toString() ?? '{}') as {
    copied?: CopyChecksum;
  };
  return copied;
}

/** Returns true if a copied log still matches its checksum. Earlier versions recorded no checksum. */
function isIntact(files: FileSystem, path: string): boolean {
  let copied: CopyChecksum | null;
  try {
    copied = readCopied(files, path);
  } catch (error) {
    if (error instanceof SyntaxError) return false;
    throw error;
  }
  if (copied === null) return true;
  const { upTo, sum } = copied;
  const segments = readSegments(files, path)?.segments.filter(({ number }) => number <= upTo);
  return segments !== undefined && checksumOf({ header: readOrNull(files, `${path}/${HEADER}`), segments }) === sum;
}

/** A lost count reads as zero, so that every failed sync counts against the log. */
export function readFailures(files: FileSystem, path: string): number {
  return Number(readOrNull(files, `${path}/${FAILURES}`)?.toString()) || 0;
}

export function checksumOf({ header, segments }: Pick<StoredLogContent, 'header' | 'segments'>): number {
  return segments.reduce((sum, { bytes }) => crc32(bytes, sum), crc32(header ?? EMPTY));
}

function cacheOfLog(
  { bootId, files, isShared }: LogParts,
  path: string,
  now: string,
): Pick<TrustedLog, 'isCached' | 'isOfThisBoot' | 'mount'> {
  const names = files.readdirSync(path).filter((name) => name.startsWith(CACHE));
  const mount = mountOfLog(files, path, now);
  if (names.length === 0) {
    const isOfThisBoot = readOrNull(files, `${path}/${BOOT}`)?.toString() === bootId;
    return { isOfThisBoot, isCached: !isShared && isOfThisBoot && mount === now, mount };
  }
  const isOfThisBoot = names.some((name) => name.startsWith(cacheNameOfBoot(bootId)));
  // Data on the server is valid for every host. Data that a host had cached before the directory was shared is valid
  // for none.
  const isCached = isShared
    ? names.some((name) => name.endsWith(cacheNameOfMount(now)))
    : names.includes(cacheName(bootId, now));
  return { isOfThisBoot, isCached, mount: mount === now ? 'unknown' : mount };
}

/**
 * Returns the mount under which a log was written. Earlier versions did not record it, and their logs still count as
 * written under the current mount. A version that records it also sets a flag in `owner`, so that a log that has lost
 * its `mount` file is not mistaken for an earlier version's.
 */
function mountOfLog(files: FileSystem, path: string, now: string): string {
  const recorded = readOrNull(files, `${path}/${MOUNT}`)?.toString();
  if (recorded !== undefined) return recorded;
  const owner = readOrNull(files, `${path}/${OWNER}`)?.toString() ?? null;
  return parseOwner(owner) === null || owner?.includes(`"${MOUNT}"`) ? 'unknown' : now;
}

/**
 * Reads a log that should have no writer, although a slow owner may still be writing. If the header were older than the
 * segments, records would be missing, so the header must be the same before and after the segments are read.
 */
export function readLog(files: FileSystem, directory: string): StoredLogContent {
  let header = readHeader(files, directory);
  for (let attempt = 0; attempt < READ_ATTEMPTS; attempt++) {
    const content = readSegments(files, directory);
    const again = readHeader(files, directory);
    if (content !== null && equal(header, again)) return { header, ...content };
    header = again;
  }
  throw new ArchipelagoError(
    'unavailable',
    `cannot get a consistent read of ${directory}: its previous owner keeps replacing the header`,
  );
}

/** Also finds a header that is between the two steps of an NFS rename. */
function readHeader(files: FileSystem, directory: string): Buffer | null {
  const header = readOrNull(files, `${directory}/${HEADER}`);
  if (header !== null) return header;
  const replacement = hasSillyRename(files, directory) ? readOrNull(files, `${directory}/${NEW_HEADER}`) : null;
  return readOrNull(files, `${directory}/${HEADER}`) ?? replacement;
}

/** Returns null if a segment was removed during the read. */
function readSegments(files: FileSystem, directory: string): Pick<StoredLogContent, 'segments' | 'unsynced'> | null {
  const names = files.readdirSync(directory);
  const segments: JournalSegment[] = [];
  for (const name of names.sort()) {
    const number = segmentOf(name);
    if (number === null) continue;
    const bytes = readOrNull(files, `${directory}/${name}`);
    if (bytes === null) return null;
    segments.push({ number, bytes });
  }
  return { segments, unsynced: names.includes(UNSYNCED) };
}

function equal(a: Uint8Array | null, b: Uint8Array | null): boolean {
  return a === null || b === null ? a === b : Buffer.compare(a, b) === 0;
}

export function readLost(files: FileSystem, { path, epoch }: TrustedLog): LostWrites | null {
  const text = readOrNull(files, `${path}/${LOST}`)?.toString();
  return text === undefined ? null : decodeLostWrites(text, epoch);
}
