/**
 * Codec of a cell, the bytes that a table stores under a key: the number of block runs, the runs (generation, first and
 * count each), then the value. Numbers are varints: 7 bits per byte, lowest first, with the highest bit set if another
 * byte follows.
 */
import { ArchipelagoError, assert, type Generation } from '../../../base/index.ts';
import type { BlockRun } from '../../core/types.ts';
import { type ByteString, toBytes } from './byte-string.ts';
import { DAMAGE_HINT } from './page.ts';
import type { TableEntry } from './types.ts';

const NUMBER_BYTES = 8;
const SEVEN_BITS = 128;

export function encodeCell({ blocks, value }: Omit<TableEntry, 'key'>): ByteString {
  const bytes = Buffer.allocUnsafe(NUMBER_BYTES * (1 + 3 * blocks.length) + value.byteLength);
  let at = writeNumber(bytes, 0, blocks.length);
  for (const { generation, first, count } of blocks) {
    assert(generation > 0 && count > 0 && Number.isSafeInteger(first + count), 'a run has valid blocks');
    for (const number of [generation, first, count]) at = writeNumber(bytes, at, number);
  }
  bytes.set(value, at);
  return bytes.toString('latin1', 0, at + value.byteLength);
}

/** Throws `corrupt` for an invalid cell. */
export function decodeCell(cell: ByteString): Omit<TableEntry, 'key'> {
  const { blocks, end } = decodeBlocks(cell);
  return { blocks, value: toBytes(cell.slice(end)) };
}

export const blocksOf = (cell: ByteString): readonly BlockRun[] => decodeBlocks(cell).blocks;
export const valueIn = (cell: ByteString): ByteString => cell.slice(decodeBlocks(cell).end);

function decodeBlocks(cell: ByteString): { blocks: BlockRun[]; end: number } {
  const read = { blocks: [] as BlockRun[], end: 0 };
  const count = readNumber(cell, read);
  if (count > cell.length) throw malformed(`${count} runs of blocks in ${cell.length} bytes`);
  while (read.blocks.length < count) {
    const run = {
      generation: readNumber(cell, read) as Generation,
      first: readNumber(cell, read),
      count: readNumber(cell, read),
    };
    if (run.generation === 0 || run.count === 0 || !Number.isSafeInteger(run.first + run.count))
      throw malformed('an invalid run of blocks');
    read.blocks.push(run);
  }
  return read;
}

/** Reads the number at `read.end` and advances past it. */
function readNumber(cell: ByteString, read: { end: number }): number {
  let number = 0;
  for (let scale = 1; read.end < cell.length && scale <= Number.MAX_SAFE_INTEGER; scale *= SEVEN_BITS) {
    const byte = cell.charCodeAt(read.end++);
    number += (byte % SEVEN_BITS) * scale;
    if (byte >= SEVEN_BITS) continue;
    if (!Number.isSafeInteger(number)) throw malformed(`the number ${number}`);
    return number;
  }
  throw malformed('an unterminated varint');
}

function malformed(what: string): ArchipelagoError {
  return new ArchipelagoError('corrupt', `a table cell has ${what}`, { hint: DAMAGE_HINT });
}

function writeNumber(bytes: Uint8Array, at: number, number: number): number {
  assert(Number.isSafeInteger(number) && number >= 0, `${number} is a counter`);
  let rest = number;
  let end = at;
  for (; rest >= SEVEN_BITS; rest = Math.floor(rest / SEVEN_BITS)) bytes[end++] = SEVEN_BITS + (rest % SEVEN_BITS);
  bytes[end++] = rest;
  return end;
}
