/**
 * A part is a manifest whose virtual disk has a directory in chunk 0, sections of rows in the following chunks, and
 * data from `FIRST_DATA_INDEX` on. docs/reference/backup-format.md specifies it.
 */

import { z } from 'zod';
import { ArchipelagoError, assert, crc32, forEachBounded, freeBuffer } from '../../base/index.ts';
import type { ObjectKey } from '../../objects/index.ts';
import type { ChunkReader } from '../chunks/reader.ts';
import { PARALLEL_REQUESTS, type TargetContext } from '../context.ts';
import type { ChunkSink } from '../create/writer.ts';
import { readManifest } from '../manifest.ts';
import { hasCode } from '../target/errors.ts';
import { CHUNK_BYTES, isPacked, isValidRow, type StoredRow, sortKeyOf } from './rows.ts';

const ROWS_VERSION = 1;
export const FIRST_DATA_INDEX = 1024;
/** Follows every sort key, because UTF-8 has no byte 0xff. */
export const END_OF_KEYS = '\xff';
/** Beyond `least`, a section ends after `mean` more bytes on average. Keys decide where, so changes stay local. */
const SECTION_BYTES = { least: 48 << 10, mean: 96 << 10, most: CHUNK_BYTES - 64 };
/** A directory has only the start of a longer key, so that it fits into its chunk. */
const DIRECTORY_KEY_BYTES = 360;
const PARALLEL_MANIFESTS = 8;
const PART_NAME = /^([0-9a-f]{16})\.(\d{1,9})(\.last|\.split)?$/;

const directorySchema = z.array(z.tuple([z.base64(), z.base64(), z.boolean()]));

/** Sort keys, both inclusive. */
export interface KeyRange {
  readonly from: string;
  readonly to: string;
}

export interface Section extends KeyRange {
  readonly hash: string;
  readonly hasLargePieces: boolean;
}

/** A series consists of the parts of one pass over the object index. */
export interface PartPosition {
  readonly series: string;
  readonly number: number;
  readonly isLast: boolean;
  /** The rows of its last name continue in the next part. */
  readonly isSplit: boolean;
}

export interface Part extends PartPosition {
  readonly id: string;
  readonly chunkCount: number;
  readonly sections: readonly Section[];
}

export const rangeOf = (key: ObjectKey): KeyRange => ({ from: sortKeyOf(key), to: sortKeyOf(key) });
export const rangeBelow = (prefix: string): KeyRange => ({ from: prefix, to: prefix + END_OF_KEYS });
export const parentsOf = (key: ObjectKey) => [
  rangeOf({ ...key, container: '', name: '' }),
  rangeOf({ ...key, name: '' }),
];
export const overlaps = (a: KeyRange, b: KeyRange): boolean => a.from <= b.to && b.from <= a.to;
export const includesKey = ({ from, to }: KeyRange, key: string): boolean => from <= key && key <= to;
export const partName = ({ series, number, isLast, isSplit }: PartPosition) =>
  `${series}.${number}${isLast ? '.last' : isSplit ? '.split' : ''}`;

export async function putPadded(sink: ChunkSink, index: number, data: Uint8Array): Promise<string | null> {
  if (data.byteLength === CHUNK_BYTES) return sink.put(index, data);
  const chunk = Buffer.concat([data], CHUNK_BYTES);
  const hash = await sink.put(index, chunk);
  freeBuffer(chunk);
  return hash;
}

export async function writeRows(rows: readonly StoredRow[], sink: ChunkSink): Promise<void> {
  const sections = cutSections(rows);
  const directory = sections.map((section) => {
    const [from, to] = [section[0]!, section.at(-1)!].map(sortKeyOf) as [string, string];
    const end = to.length > DIRECTORY_KEY_BYTES ? to.slice(0, DIRECTORY_KEY_BYTES) + END_OF_KEYS : to;
    const hasLargePieces = section.some((row) => row.kind === 'piece' && row.at !== undefined && !isPacked(row.at));
    return [btoa(from.slice(0, DIRECTORY_KEY_BYTES)), btoa(end), hasLargePieces];
  });
  assert(sections.length < FIRST_DATA_INDEX, 'the sections of a part precede its data');
  await forEachBounded([directory, ...sections].entries(), PARALLEL_REQUESTS, ([index, items]) => {
    const json = Buffer.from(JSON.stringify({ version: ROWS_VERSION, items }));
    assert(json.length < CHUNK_BYTES, 'a section fits into its chunk');
    return putPadded(sink, index, json);
  });
}

function cutSections(rows: readonly StoredRow[]): StoredRow[][] {
  const { least, mean, most } = SECTION_BYTES;
  const sections: StoredRow[][] = [];
  let filled = most;
  for (const row of rows) {
    const bytes = Buffer.byteLength(JSON.stringify(row)) + 1;
    const position = row.kind === 'piece' ? row.offset : row.kind === 'version' ? row.settings.version : '';
    // A version stays with its first piece.
    const isBoundary =
      filled >= least && position !== 0 && crc32(Buffer.from(`${sortKeyOf(row)}${position}`)) % mean < bytes;
    if (isBoundary || filled + bytes > most) {
      sections.push([]);
      filled = 0;
    }
    sections.at(-1)!.push(row);
    filled += bytes;
  }
  return sections;
}

/** Returns the parts in the order of `ids`, without those whose manifests are missing or damaged. */
export async function readParts(
  ids: readonly string[],
  reader: ChunkReader,
  { target, signal }: TargetContext,
): Promise<Part[]> {
  const parts = new Map<string, Part | null>(ids.map((id) => [id, null]));
  await forEachBounded(parts.keys(), PARALLEL_MANIFESTS, async (id) => {
    signal.throwIfAborted();
    const manifest = await readIntactManifest(target, id);
    const [, series, number, ending] = PART_NAME.exec(manifest?.header.snapshotId ?? '') ?? [];
    if (manifest?.header.part !== 'objects' || series === undefined) return;
    const { table } = manifest;
    const directory = directorySchema.safeParse(table.has(0) && (await readItems(reader, table.get(0)!))).data;
    const sections: Section[] = [];
    for (let index = 1; index < FIRST_DATA_INDEX && table.has(index); index++) {
      // Without the directory, each section must be read to find its keys.
      const [from, to, hasLargePieces] = directory?.[index - 1] ?? ['', btoa(END_OF_KEYS), true];
      sections.push({ from: atob(from), to: atob(to), hasLargePieces, hash: table.get(index)! });
    }
    parts.set(id, {
      id,
      series,
      number: Number(number),
      isLast: ending === '.last',
      isSplit: ending === '.split',
      chunkCount: table.size,
      sections,
    });
  });
  return [...parts.values()].filter((part) => part !== null);
}

export function readIntactManifest(target: TargetContext['target'], id: string) {
  return readManifest(target, id).catch((error: unknown) => {
    if (hasCode(error, 'corrupt')) return null;
    throw error;
  });
}

/** Returns the problem if the section is damaged. */
export async function readSection(reader: ChunkReader, { hash }: Section): Promise<StoredRow[] | string> {
  const items = await readItems(reader, hash);
  return typeof items === 'string' || items.every(isValidRow) ? items : `chunk ${hash} has an invalid row`;
}

async function readItems(reader: ChunkReader, hash: string): Promise<unknown[] | string> {
  const chunk = await reader.read(hash, CHUNK_BYTES);
  if (typeof chunk === 'string') return chunk;
  let value: { version?: unknown; items?: unknown } | null;
  try {
    value = JSON.parse(chunk.toString('utf8', 0, chunk.indexOf(0)));
  } catch {
    value = null;
  }
  freeBuffer(chunk);
  if (typeof value?.version === 'number' && value.version > ROWS_VERSION) {
    const message = `a backup has objects of format ${value.version}, but this program supports only ${ROWS_VERSION}`;
    throw new ArchipelagoError('unsupported-version', message, { hint: 'use a newer version of Archipelago' });
  }
  return value?.version === ROWS_VERSION && Array.isArray(value.items) ? value.items : `chunk ${hash} has no rows`;
}
