/**
 * The registry backup format, used by `cluster backup` and by the leader's backup in the store.
 *
 * A backup is gzip-compressed UTF-8 text. The first line is a header. Each following line is a registry entry: its key,
 * the feature level at which it was written, and its value. The last line has the entry count and the SHA-256 of all
 * preceding lines:
 *
 *   {"format":"archipelago-registry","version":1,"clusterId":"…","incarnation":0,"index":812,"term":4,"savedAt":"…"}
 *   ["v/0000000000000001",3,{"record":{…},"acquired":null}]
 *   {"entries":1,"sha256":"…"}
 *
 * An incremental part has the same format. A deleted entry is just its key, and the header names the full backup that
 * the part applies to:
 *
 *   {"format":"archipelago-registry-changes", … ,"base":812,"part":1}
 */
import { constants } from 'node:buffer';
import { createHash } from 'node:crypto';
import { gunzipSync, constants as zlibConstants } from 'node:zlib';
import { z } from 'zod';
import { ArchipelagoError } from '../../base/index.ts';
import type { StoredEntry } from '../../registry/index.ts';

/** Stands in for a part that an encrypted store has refused to decrypt. */
export const UNAUTHENTIC_PART = Buffer.from('unauthentic');

const VERSION = 1;
const FULL = 'archipelago-registry';
const CHANGES = 'archipelago-registry-changes';
/** Limit on the decompressed size, far above that of any real registry. */
const MAX_TEXT_BYTES = constants.MAX_STRING_LENGTH;
/** This much of a compressed backup contains its header. */
const HEAD_BYTES = 4096;

const counter = z.int().min(0);
const origin = {
  clusterId: z.string(),
  /** The cluster's incarnation, which each recovery increments. */
  incarnation: counter,
  /** The backup includes all Raft log entries up to this index. */
  index: counter,
  /** The leader's term at that time. */
  term: counter,
  /** ISO 8601. */
  savedAt: z.string(),
};
const anyHead = z.object(origin);
const fullHead = z.strictObject({ format: z.literal(FULL), version: z.literal(VERSION), ...origin });
const changesHead = z.strictObject({
  format: z.literal(CHANGES),
  version: z.literal(VERSION),
  ...origin,
  /** The index of the full backup that these changes apply to. */
  base: counter,
  /** Part number, from 1. Each part applies on top of the previous one. */
  part: counter,
});
const entryLine = z.union([z.tuple([z.string(), z.int().min(1).max(255), z.unknown()]), z.tuple([z.string()])]);
const lastLine = z.strictObject({ entries: counter, sha256: z.string() });

export type BackupOrigin = Readonly<z.output<z.ZodObject<typeof origin>>>;
export type ChangesOrigin = BackupOrigin & { readonly base: number; readonly part: number };

/** The value is null for a deleted entry. */
export type ChangedEntry = StoredEntry | { readonly key: string; readonly value: null };

export interface RegistryBackup {
  readonly origin: BackupOrigin;
  readonly entries: readonly StoredEntry[];
}

/** Yields the lines of a full backup. Invitations are omitted: they last an hour and contain secret hashes. */
export function* backupText(source: BackupOrigin, entries: Iterable<StoredEntry>): Generator<string> {
  yield* textOf({ format: FULL, version: VERSION, ...source }, entries);
}

export function changesText(source: ChangesOrigin, entries: Iterable<ChangedEntry>): string {
  return [...textOf({ format: CHANGES, version: VERSION, ...source }, entries)].join('');
}

function* textOf(head: object, entries: Iterable<ChangedEntry>): Generator<string> {
  const hash = createHash('sha256');
  const hashed = (line: string) => {
    hash.update(line);
    return line;
  };
  yield hashed(`${JSON.stringify(head)}\n`);
  let count = 0;
  for (const entry of entries) {
    if (entry.key.startsWith('i/')) continue;
    count++;
    yield hashed(`${lineOf(entry)}\n`);
  }
  yield `${JSON.stringify({ entries: count, sha256: hash.digest('hex') })}\n`;
}

/** A stored value is a version byte followed by JSON, which is source verbatim. */
function lineOf({ key, value }: ChangedEntry): string {
  if (value === null) return JSON.stringify([key]);
  const json = Buffer.from(value.buffer, value.byteOffset + 1, value.byteLength - 1);
  return `[${JSON.stringify(key)},${value[0]},${json}]`;
}

/** Throws `corrupt` or `unsupported-version`. `what` names the backup in error messages. */
export function decodeBackup(bytes: Uint8Array, what: string): RegistryBackup {
  const { head, entries } = decode(bytes, fullHead, what);
  const full = entries.filter((entry) => entry.value !== null);
  if (full.length < entries.length) throw corrupt(what, 'it has an entry without a value');
  const { format: _format, version: _version, ...rest } = head;
  return { origin: rest, entries: full };
}

/** Throws as `decodeBackup` does. */
export function decodeChanges(
  bytes: Uint8Array,
  what: string,
): { origin: ChangesOrigin; entries: readonly ChangedEntry[] } {
  const { head, entries } = decode(bytes, changesHead, what);
  const { format: _format, version: _version, ...rest } = head;
  return { origin: rest, entries };
}

/** Reads only the header of a full backup or an incremental part, without the checksum. Throws `corrupt`. */
export function decodeOrigin(bytes: Uint8Array, what: string): BackupOrigin {
  try {
    const text = gunzipSync(bytes.subarray(0, HEAD_BYTES), { finishFlush: zlibConstants.Z_SYNC_FLUSH });
    return anyHead.parse(JSON.parse(text.toString('utf8', 0, text.indexOf('\n'))));
  } catch (cause) {
    throw corrupt(what, 'its header is invalid', cause);
  }
}

function decode<Head extends z.ZodType>(
  bytes: Uint8Array,
  schema: Head,
  what: string,
): { head: z.output<Head>; entries: ChangedEntry[] } {
  if (UNAUTHENTIC_PART.equals(bytes)) throw corrupt(what, 'it fails its authentication');
  let text: Buffer;
  try {
    text = gunzipSync(bytes, { maxOutputLength: MAX_TEXT_BYTES });
  } catch (cause) {
    throw corrupt(what, bytes.byteLength === 0 ? 'it is empty' : 'it cannot be decompressed', cause);
  }
  const lines = text.toString().split('\n');
  const first = parseLine(lines[0] ?? '', what);
  const version = (first as { version?: unknown } | null)?.version;
  if (typeof version === 'number' && version > VERSION) {
    throw new ArchipelagoError(
      'unsupported-version',
      `${what} has version ${version}; this program supports version ${VERSION}`,
      {
        hint: 'use the version of Archipelago that wrote it, or a newer one',
      },
    );
  }
  const head = schema.safeParse(first);
  if (!head.success) throw corrupt(what, 'its header is invalid', head.error);
  const last = lastLine.safeParse(parseLine(lines.at(-2) ?? '', what));
  if (!last.success || lines.at(-1) !== '') throw corrupt(what, 'it is truncated');
  const end = text.lastIndexOf('\n', text.byteLength - 2) + 1;
  if (createHash('sha256').update(text.subarray(0, end)).digest('hex') !== last.data.sha256)
    throw corrupt(what, 'its checksum is wrong');
  const entries = lines.slice(1, -2).map((line) => entryOf(line, what));
  if (entries.length !== last.data.entries)
    throw corrupt(what, `it has ${entries.length} entries where ${last.data.entries} were written`);
  return { head: head.data, entries };
}

function entryOf(line: string, what: string): ChangedEntry {
  const parsed = entryLine.safeParse(parseLine(line, what));
  if (!parsed.success) throw corrupt(what, 'an entry is malformed', parsed.error);
  const [key, level, value] = parsed.data;
  if (level === undefined) return { key, value: null };
  try {
    return { key, value: Buffer.concat([Uint8Array.of(level), Buffer.from(JSON.stringify(value))]) };
  } catch (cause) {
    throw corrupt(what, 'the value of an entry is missing, or nested too deeply', cause);
  }
}

function parseLine(line: string, what: string): unknown {
  try {
    return JSON.parse(line);
  } catch (cause) {
    throw corrupt(what, 'a line is not valid JSON', cause);
  }
}

function corrupt(what: string, why: string, cause?: unknown): ArchipelagoError {
  return new ArchipelagoError('corrupt', `${what} is damaged or is not a registry backup: ${why}`, {
    cause,
    hint: 'use another backup',
  });
}
