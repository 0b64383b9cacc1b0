import { ArchipelagoError, crc32, EMPTY, type Epoch, type VolumeId } from '../../base/index.ts';
import { hex8, volumeText } from '../answers.ts';
import type { JournalSegment } from '../store.ts';
import type { FileSystem } from './file-system.ts';
import { BOOT, epochOf, HEADER, MOUNT, OWNER, SETTLED, segmentOf, UNSYNCED, volumePath } from './layout.ts';
import { decodeLostWrites, LOST, type LostWrites } from './lost-writes.ts';
import { parseOwner } from './owner-process.ts';
import type { LogParts } from './parts.ts';

export interface LogContent {
  readonly header: Uint8Array | null;
  readonly segments: readonly JournalSegment[];
  /** True when a dead owner may have left data in the page cache that nobody has synced since. */
  readonly unsynced: boolean;
}

export interface TrustedLog {
  readonly path: string;
  readonly epoch: Epoch;
  readonly isOfThisBoot: boolean;
  /** What was written to it and not synced is still in the page cache, or was on the server's disk at once. */
  readonly isCached: boolean;
  readonly mount: string;
}

interface FoundLogs {
  /** The newest that counts; null when there is none. */
  readonly source: TrustedLog | null;
  /** A newer one, of which the page cache has forgotten what the disk did not take. */
  readonly damaged: TrustedLog | null;
}

/** How often a log is read again because its owner, which should be dead, is replacing the header meanwhile. */
export const READ_ATTEMPTS = 8;

/** The header of the newest log that counts; null when there is none. */
export function readNewestHeader(parts: LogParts, volume: VolumeId): Uint8Array | null {
  const directory = volumePath(parts.directory, volume);
  try {
    const { source } = findLogs(parts, directory, parts.files.readdirSync(directory));
    return source && readOrNull(parts.files, `${source.path}/${HEADER}`);
  } catch (error) {
    // Never owned, just removed, or replaced by a new owner's log in between: nothing that could be told.
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return null;
    throw ArchipelagoError.from(error, `reading the header of ${volumeText(volume)} in ${directory}`);
  }
}

/** Counted are logs that are settled, or that the page cache still has. */
export function findLogs(parts: LogParts, directory: string, names: readonly string[]): FoundLogs {
  let damaged: TrustedLog | null = null;
  const logs = names.filter((name) => epochOf(name) !== null).sort();
  const mountNow = parts.files.mountOf(directory);
  for (const name of logs.reverse()) {
    const path = `${directory}/${name}`;
    const log = { path, epoch: epochOf(name) as Epoch, ...cacheOfLog(parts, path, mountNow) };
    const { isCached } = log;
    const isSettled = () => parts.files.readdirSync(path).includes(SETTLED);
    // It may settle while it is looked at, and change then.
    if (isSettled() || (isCached && (isIntact(parts.files, path) || isSettled()))) return { source: log, damaged };
    if (isCached) damaged ??= log;
  }
  return { source: null, damaged };
}

/** What an owner has copied: up to which segment, and a sum of it and the header. */
export interface Copied {
  readonly upTo: number;
  readonly sum: number;
}

export function readCopied(files: FileSystem, path: string): Copied | null {
  const { copied = null } = JSON.parse(readOrNull(files, `${path}/${OWNER}`)?.toString() ?? '{}') as {
    copied?: Copied;
  };
  return copied;
}

/** Whether a copy reads as it was written. Earlier versions did not say what they had copied. */
export function isIntact(files: FileSystem, path: string): boolean {
  let copied: Copied | null;
  try {
    copied = readCopied(files, path);
  } catch (error) {
    if (error instanceof SyntaxError) return false;
    throw error;
  }
  if (copied === null) return true;
  const { upTo, sum } = copied;
  const segments = readSegments(files, path)?.segments.filter(({ number }) => number <= upTo);
  return segments !== undefined && sumOf({ header: readOrNull(files, `${path}/${HEADER}`), segments }) === sum;
}

export function sumOf({ header, segments }: Pick<LogContent, 'header' | 'segments'>): number {
  return segments.reduce((sum, { bytes }) => crc32(bytes, sum), crc32(header ?? EMPTY));
}

/**
 * The words `boot` and `mount` once more, as a name: what is in files may be just what the disk did not take, and the
 * kernel has forgotten. One that is there and is not these words' says that the page cache is another one.
 */
export function cacheName(bootId: string, mount: string): string {
  return `${cacheNameOfBoot(bootId)}${cacheNameOfMount(mount)}`;
}

const CACHE = 'cache.';
const cacheNameOfBoot = (bootId: string) => `${CACHE}${hex8(crc32(bootId))}`;
const cacheNameOfMount = (mount: string) => `.${hex8(crc32(mount))}`;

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
  // What is on the server counts for every host, and what one of them had in memory before the directory was shared for
  // none.
  const isCached = isShared
    ? names.some((name) => name.endsWith(cacheNameOfMount(now)))
    : names.includes(cacheName(bootId, now));
  return { isOfThisBoot, isCached, mount: mount === now ? 'unknown' : mount };
}

/**
 * Under which mount a log was written. Earlier versions did not say: theirs count as written under the present one, as
 * they always did. Whoever does say notes that in `owner` too, so that a log which has lost the one file is not taken
 * for an earlier version's.
 */
function mountOfLog(files: FileSystem, path: string, now: string): string {
  const word = readOrNull(files, `${path}/${MOUNT}`)?.toString();
  if (word !== undefined) return word;
  const owner = readOrNull(files, `${path}/${OWNER}`)?.toString() ?? null;
  return parseOwner(owner) === null || owner?.includes(`"${MOUNT}"`) ? 'unknown' : now;
}

/**
 * Reads a log that nobody should be writing; but an owner that is only slow may. Its header must not be older than the
 * segments that are there, or records would be missing, so the header has to be the same before and after.
 */
export function readLog(files: FileSystem, directory: string): LogContent {
  let header = readOrNull(files, `${directory}/${HEADER}`);
  for (let attempt = 0; attempt < READ_ATTEMPTS; attempt++) {
    const content = readSegments(files, directory);
    const again = readOrNull(files, `${directory}/${HEADER}`);
    if (content !== null && equal(header, again)) return { header, ...content };
    header = again;
  }
  throw new ArchipelagoError(
    'unavailable',
    `${directory} does not come to rest: its former owner still replaces the header`,
  );
}

/** Null when one was removed meanwhile. */
function readSegments(files: FileSystem, directory: string): Pick<LogContent, 'segments' | 'unsynced'> | null {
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

export function readOrNull(files: FileSystem, path: string): Buffer | null {
  try {
    return files.readFileSync(path);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return null;
    throw error;
  }
}

function equal(a: Uint8Array | null, b: Uint8Array | null): boolean {
  return a === null || b === null ? a === b : Buffer.compare(a, b) === 0;
}

export function readLost(files: FileSystem, { path, epoch }: TrustedLog): LostWrites | null {
  const text = readOrNull(files, `${path}/${LOST}`)?.toString();
  return text === undefined ? null : decodeLostWrites(text, epoch);
}
