/**
 * Copies of the registry: what `cluster backup` writes, and what the leader keeps in the store.
 *
 * A copy is UTF-8 text, compressed by gzip. Its first line says what it is, each further line has an entry as the
 * registry stores it, and the last one has their number and the SHA-256 of all lines before:
 *
 *     {"format":"archipelago-registry","version":1,"clusterId":"…","incarnation":0,"index":812,"term":4,"savedAt":"…"}
 *     ["v/0000000000000001",3,{"record":{…},"acquired":null}]            key, feature level at which it was written,
 *     value {"entries":1,"sha256":"…"}
 *
 * Changes since a copy have the same form; an entry that is gone is its key alone, and the first line says what they
 * follow:
 *
 *     {"format":"archipelago-registry-changes", … ,"base":812,"part":1}
 */
import { createHash } from 'node:crypto';
import { gunzipSync } from 'node:zlib';
import { z } from 'zod';
import { ArchipelagoError } from '../../../base/index.ts';
import type { StoredEntry } from '../../../registry/index.ts';

const VERSION = 1;
const WHOLE = 'archipelago-registry';
const CHANGES = 'archipelago-registry-changes';
/** No registry comes near. What unpacks to more is none. */
const MAX_TEXT_BYTES = 2 ** 30 - 1;

const counter = z.int().min(0);
const origin = {
  clusterId: z.string(),
  /** How often the cluster had gone on from a registry that lacked something. */
  incarnation: counter,
  /** Of Raft's log: all up to there is in it. */
  index: counter,
  /** Of the leader at that time. */
  term: counter,
  /** ISO 8601. */
  savedAt: z.string(),
};
const wholeHead = z.strictObject({ format: z.literal(WHOLE), version: z.literal(VERSION), ...origin });
const changesHead = z.strictObject({
  format: z.literal(CHANGES),
  version: z.literal(VERSION),
  ...origin,
  /** The index of the copy that they change. */
  base: counter,
  /** From 1. Each follows on the one before. */
  part: counter,
});
const entryLine = z.union([z.tuple([z.string(), z.int().min(1).max(255), z.unknown()]), z.tuple([z.string()])]);
const lastLine = z.strictObject({ entries: counter, sha256: z.string() });

export type CopyOrigin = Readonly<z.output<z.ZodObject<typeof origin>>>;
export type ChangesOrigin = CopyOrigin & { readonly base: number; readonly part: number };

/** Null for an entry that is gone. */
export type ChangedEntry = StoredEntry | { readonly key: string; readonly value: null };

export interface Copy {
  readonly origin: CopyOrigin;
  readonly entries: readonly StoredEntry[];
}

/** The text of a copy, a piece at a time. Invitations are left out: they are for an hour, and name secrets. */
export function* copyText(copied: CopyOrigin, entries: Iterable<StoredEntry>): Generator<string> {
  yield* textOf({ format: WHOLE, version: VERSION, ...copied }, entries);
}

export function changesText(copied: ChangesOrigin, entries: Iterable<ChangedEntry>): string {
  return [...textOf({ format: CHANGES, version: VERSION, ...copied }, entries)].join('');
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

/** The value is JSON behind one byte, and stays as it is. */
function lineOf({ key, value }: ChangedEntry): string {
  if (value === null) return JSON.stringify([key]);
  return `[${JSON.stringify(key)},${value[0]},${Buffer.from(value.buffer, value.byteOffset + 1, value.byteLength - 1)}]`;
}

/** Throws `corrupt` or `unsupported-version`. `what` is what people call it. */
export function decodeCopy(bytes: Uint8Array, what: string): Copy {
  const { head, entries } = decode(bytes, wholeHead, what);
  const whole = entries.filter((entry) => entry.value !== null);
  if (whole.length < entries.length) throw corrupt(what, 'it has an entry without a value');
  const { format: _format, version: _version, ...rest } = head;
  return { origin: rest, entries: whole };
}

/** Throws as `decodeCopy` does. */
export function decodeChanges(
  bytes: Uint8Array,
  what: string,
): { origin: ChangesOrigin; entries: readonly ChangedEntry[] } {
  const { head, entries } = decode(bytes, changesHead, what);
  const { format: _format, version: _version, ...rest } = head;
  return { origin: rest, entries };
}

function decode<Head extends z.ZodType>(
  bytes: Uint8Array,
  schema: Head,
  what: string,
): { head: z.output<Head>; entries: ChangedEntry[] } {
  let text: Buffer;
  try {
    text = gunzipSync(bytes, { maxOutputLength: MAX_TEXT_BYTES });
  } catch (cause) {
    throw corrupt(what, bytes.byteLength === 0 ? 'it is empty' : 'it cannot be unpacked', cause);
  }
  const lines = text.toString().split('\n');
  const first = parseLine(lines[0] ?? '', what);
  const version = (first as { version?: unknown } | null)?.version;
  if (typeof version === 'number' && version > VERSION) {
    throw new ArchipelagoError('unsupported-version', `${what} has version ${version}; this program knows ${VERSION}`, {
      hint: 'use the version of Archipelago that wrote it, or a newer one',
    });
  }
  const head = schema.safeParse(first);
  if (!head.success) throw corrupt(what, 'its first line does not say what it is', head.error);
  const last = lastLine.safeParse(parseLine(lines.at(-2) ?? '', what));
  if (!last.success || lines.at(-1) !== '') throw corrupt(what, 'its end is missing');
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
  if (!parsed.success) throw corrupt(what, 'an entry has another form', parsed.error);
  const [key, level, value] = parsed.data;
  if (level === undefined) return { key, value: null };
  return { key, value: Buffer.concat([Uint8Array.of(level), Buffer.from(JSON.stringify(value))]) };
}

function parseLine(line: string, what: string): unknown {
  try {
    return JSON.parse(line);
  } catch (cause) {
    throw corrupt(what, 'a line of it is no JSON', cause);
  }
}

function corrupt(what: string, why: string, cause?: unknown): ArchipelagoError {
  return new ArchipelagoError('corrupt', `${what} is damaged, or no copy of a registry: ${why}`, {
    cause,
    hint: 'use another copy',
  });
}
