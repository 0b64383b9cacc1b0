/** The layout of a target, and its version. docs/reference/backup-format.md specifies both. */
import { hash, randomBytes } from 'node:crypto';
import { ArchipelagoError } from '../../base/index.ts';
import type { Transport } from './transport.ts';

/** The version of plain targets, and of manifests with a chunk table. */
export const FORMAT_VERSION = 1;

export const CHUNKS = 'chunks';
export const MANIFESTS = 'manifests';
/** Manifests whose chunks their backups are still checking. */
export const PENDING = 'pending';
/** The heartbeats of running backups. */
export const RUNNING = 'running';
/** A marker for each failed backup whose chunks are kept for the next attempt. */
export const INTERRUPTED = 'interrupted';
/** The leases of running restores. */
export const RESTORING = 'restoring';
/** The runs that standbys need for their next increments. */
export const FOLLOWED = 'followed';
/** The id of the last catalog of each schedule. */
export const LATEST = 'latest';
/** A marker for each promoted standby. */
export const PROMOTIONS = 'promotions';
/** A marker for each manifest whose backup has not made its last check. */
export const UNCONFIRMED = 'unconfirmed';
/** The deletion lists of prunes. */
export const DELETING = 'deleting';
/** A marker for each chunk file that failed a verification. */
export const DAMAGED = 'damaged';
/** For each backup that relies on chunk files of 0.4.0, their verified sizes. */
export const SIZES = 'sizes';
/** The files that are being written to a directory target. */
export const INCOMPLETE = 'incomplete';

export const DIRECTORIES = [CHUNKS, MANIFESTS, PENDING, RUNNING, RESTORING, UNCONFIRMED, DELETING, DAMAGED, INCOMPLETE];

export const randomId = () => randomBytes(8).toString('hex');

export const sha256 = (content: Uint8Array | string) => hash('sha256', content);

/** Parses a JSON object of a supported version. Throws for a newer version, and returns null for anything else. */
export function parseVersioned(text: string, what: string, newest = FORMAT_VERSION): Record<string, unknown> | null {
  let value: Record<string, unknown> | null;
  try {
    value = JSON.parse(text);
  } catch {
    return null;
  }
  const version = value?.['version'];
  if (typeof version === 'number' && version > newest) {
    const message = `${what} has format version ${version}, but this program supports only ${newest}`;
    throw new ArchipelagoError('unsupported-version', message, { hint: 'use a newer version of Archipelago' });
  }
  return version === FORMAT_VERSION || version === newest ? value : null;
}

/** Returns the file names in a directory, without the hidden files of NFS, rsync and file managers. */
export async function listNames(target: Transport, directory: string): Promise<string[]> {
  const names: string[] = [];
  for await (const { key } of target.list(directory)) names.push(key.slice(directory.length + 1));
  return names.filter((name) => !name.startsWith('.')).sort();
}
