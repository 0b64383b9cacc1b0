/**
 * The layout of a store directory:
 *
 *     superblock                         format version and cluster id
 *     keys/, spare-keys/, slot-macs/     the key slots of an encrypted store, see `key-slots.ts`
 *     blocks/<generation>/<index>        block objects
 *     blocks/<generation>/<index>.new    an immutable block object that is being restored, or written by version 0.3.0
 *     lengths/<generation>               the lengths of a closed generation's objects, see `recorded-lengths.ts`
 *     pages/<generation>/<sequence>      map pages
 *     volumes/<id>/<epoch>/              the log of a volume, under its owner's epoch:
 *       header                           the header
 *       journal.<segment>                the journal segments
 *       boot                             the boot id under which this log was copied from the previous one
 *       mount                            the file system mount whose page cache holds the log's unsynced records
 *       cache.<boot>.<mount>             the checksums of `boot` and `mount`, as a file name
 *       settled                          exists once the copy is durable
 *       unsynced                         exists until the data that a dead owner left in the page cache is durable
 *       owner                            the process that took the log over
 *       failures                         the number of failed syncfs calls that the log accounts for; 0 if missing
 *       lost                             an owner's writes that failed write-back, until they have been copied
 *       unsealed/                        exists until the log is sealed, see `seal.ts`
 *       claims/<generation>.<index>      copies that are about to replace objects, see `fence.ts`
 *       claims/<same>.<attempt>[.*]      on NFS, displaced objects and their temporary files, see `link-fence.ts`
 *       claims/question                  in a shared directory, exists until a takeover, see `shared-fence.ts`
 *     volumes/<id>/<epoch>.tmp/          an unfinished takeover
 *     syncs/                             markers of syncfs calls, see `syncfs.ts` and `ext4-warnings.ts`
 *     notes/<node>                       node status records
 *     registry/<set>.<part>              the registry backup
 *     reserve/                           space reserved for a full file system, see `reserve.ts`
 *
 * Indexes and segment numbers have 8 hex digits, all other numbers 16.
 */
import { join } from 'node:path';
import { crc32, hex16 } from '../../base/index.ts';
import { hex8 } from '../errors.ts';

export const SUPERBLOCK = 'superblock';
export const BLOCKS = 'blocks';
export const LENGTHS = 'lengths';
export const PAGES = 'pages';
export const VOLUMES = 'volumes';
export const STATUS_RECORDS = 'notes';
export const REGISTRY = 'registry';
export const RESERVE = 'reserve';
export const HEADER = 'header';
/** A header that is being written. */
export const NEW_HEADER = 'header.new';
export const BOOT = 'boot';
export const MOUNT = 'mount';
export const SETTLED = 'settled';
export const UNSYNCED = 'unsynced';
export const UNSEALED = 'unsealed';
export const OWNER = 'owner';
/** The file in a log that holds `knownFailures`, unless that is 0. */
export const FAILURES = 'failures';
export const FENCE_COPIES = 'claims';
/** The file in `claims` by which an owner in a shared directory detects a takeover. */
export const PROBE_FILE = 'question';
export const TEMPORARY = '.tmp';

export function objectPath(directory: string, generation: number, index: number): string {
  return `${directory}/${BLOCKS}/${hex16(generation)}/${hex8(index)}`;
}

export function lengthsPath(directory: string, generation: number): string {
  return `${directory}/${LENGTHS}/${hex16(generation)}`;
}

/** A crash can leave this file behind. GC lists and removes it under the name of the final object. */
export function unfinishedPath(object: string): string {
  return `${object}.new`;
}

/** The copy is inside the fencing owner's log, so that the next owner can cancel all its fences at once. */
export function fenceCopyPath(logDirectory: string, generation: number, index: number): string {
  return `${logDirectory}/${FENCE_COPIES}/${hex16(generation)}.${hex8(index)}`;
}

/** Returns the path of the object that a file in `claims` is a copy of, or null. */
export function fencedPathOf(directory: string, name: string): string | null {
  return /^[0-9a-f]{16}\.[0-9a-f]{8,16}$/.test(name) ? `${directory}/${BLOCKS}/${name.replace('.', '/')}` : null;
}

/** Returns the path that a displaced object in `claims` came from, or null for any other file. */
export function displacedFrom(directory: string, name: string): string | null {
  return fencedPathOf(directory, name.slice(0, Math.max(0, name.lastIndexOf('.'))));
}

/** The name to which the file under a displaced object's original name is moved, to be removed there. */
export const evictedPath = (displaced: string) => `${displaced}.evicted`;

export function pagePath(directory: string, generation: number, sequence: number): string {
  return `${directory}/${PAGES}/${hex16(generation)}/${hex16(sequence)}`;
}

export function volumePath(directory: string, volume: number): string {
  return join(directory, VOLUMES, hex16(volume));
}

export function segmentName(segment: number): string {
  return `journal.${hex8(segment)}`;
}

/** Returns the segment number for a file name in a log, or null. */
export function segmentOf(name: string): number | null {
  const digits = /^journal\.([0-9a-f]{8})$/.exec(name)?.[1];
  return digits === undefined ? null : Number.parseInt(digits, 16);
}

/** Returns the epoch for a directory name in a volume, or null. */
export function epochOf(name: string): number | null {
  return /^[0-9a-f]{16}$/.test(name) ? Number.parseInt(name, 16) : null;
}

export const CACHE = 'cache.';

export const cacheNameOfBoot = (bootId: string) => `${CACHE}${hex8(crc32(bootId))}`;

export const cacheNameOfMount = (mount: string) => `.${hex8(crc32(mount))}`;

/**
 * Encodes `boot` and `mount` in a file name. File contents may be exactly what failed write-back and was dropped from
 * the page cache. If such a name exists and does not match, the log was written to another page cache.
 */
export function cacheName(bootId: string, mount: string): string {
  return `${cacheNameOfBoot(bootId)}${cacheNameOfMount(mount)}`;
}
