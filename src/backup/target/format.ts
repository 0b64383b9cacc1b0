/** The layout of a target, and its version. docs/reference/backup-format.md specifies both. */
import { hash, randomBytes } from 'node:crypto';
import { ArchipelagoError } from '../../base/index.ts';
import { hasCode } from './errors.ts';
import type { Transport } from './transport.ts';

export const FORMAT_VERSION = 1;

const TARGET_FILE = 'archipelago-backups.json';
const MAX_TARGET_FILE_BYTES = 64 * 1024;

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
/** A marker for each manifest whose backup has not made its last check. */
export const UNCONFIRMED = 'unconfirmed';
/** The deletion lists of prunes. */
export const DELETING = 'deleting';
/** A marker for each chunk file that failed a verification. */
export const DAMAGED = 'damaged';
/** The files that are being written to a directory target. */
export const INCOMPLETE = 'incomplete';

export const randomId = () => randomBytes(8).toString('hex');

export const sha256 = (content: Uint8Array | string) => hash('sha256', content);

/** Returns null if no backup was ever started in the target. Throws if the target has a newer format. */
export async function readTargetId(target: Transport): Promise<string | null> {
  const content = await target.read(TARGET_FILE, MAX_TARGET_FILE_BYTES);
  if (content === null) return null;
  const what = `${target.name}/${TARGET_FILE}`;
  const id = parseVersioned(content.toString(), what)?.['id'];
  if (typeof id === 'string') return id;
  throw new ArchipelagoError('corrupt', `${what} is damaged`, { hint: 'delete it; the next backup creates it again' });
}

/** Prepares a new or existing target for backups, and returns its id. */
export async function initializeTarget(target: Transport): Promise<string> {
  const existing = await readTargetId(target).catch((error: unknown) => {
    if (hasCode(error, 'not-found')) return null;
    throw error;
  });
  // A prune could not create its directories in a full file system.
  await target.prepare([CHUNKS, MANIFESTS, PENDING, RUNNING, RESTORING, UNCONFIRMED, DELETING, DAMAGED, INCOMPLETE]);
  if (existing !== null) return existing;
  const id = randomId();
  await target.write(TARGET_FILE, Buffer.from(`${JSON.stringify({ version: FORMAT_VERSION, id })}\n`));
  await target.sync('');
  return id;
}

/** Parses a JSON object of this format version. Throws for a newer version, and returns null for anything else. */
export function parseVersioned(text: string, what: string): Record<string, unknown> | null {
  let value: Record<string, unknown> | null;
  try {
    value = JSON.parse(text);
  } catch {
    return null;
  }
  const version = value?.['version'];
  if (typeof version === 'number' && version > FORMAT_VERSION) {
    const message = `${what} has format version ${version}, but this program supports only ${FORMAT_VERSION}`;
    throw new ArchipelagoError('unsupported-version', message, { hint: 'use a newer version of Archipelago' });
  }
  return version === FORMAT_VERSION ? value : null;
}

/** Returns the file names in a directory, without the hidden files of NFS, rsync and file managers. */
export async function listNames(target: Transport, directory: string): Promise<string[]> {
  const names: string[] = [];
  for await (const { key } of target.list(directory)) names.push(key.slice(directory.length + 1));
  return names.filter((name) => !name.startsWith('.')).sort();
}
