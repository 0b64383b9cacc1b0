/**
 * The data that clients write and read: two sectors of each block, called cells, and more where volumes age. Each write
 * fills a cell with a number that no other write uses.
 */
import { SECTOR_BYTES } from '../../../src/base/index.ts';

/** The default, which `gc adopt` assumes for a volume that it finds by its log. */
export const BLOCK_BYTES = 4 << 20;
export const MAX_BLOCKS = 3;
export const CELL_BYTES = SECTOR_BYTES;
const SECOND_CELL_OFFSET = 8192;
const BASIC_CELLS = 2 * MAX_BLOCKS;
/** The further cells of each block. Some share a 4 KiB unit, and many a sub-block. */
const AGED_CELL_SECTORS = [3, 8, 24, 31, 32, 56, 72, 100, 127, 128, 136, 200, 255, 264];

/** For each cell, the values that a read may return. A cell has several after a write that failed. */
export type Cells = readonly (readonly number[])[];

export const ZEROS: Cells = Array.from({ length: BASIC_CELLS + AGED_CELL_SECTORS.length * MAX_BLOCKS }, () => [0]);

export function offsetOf(cell: number): number {
  if (cell < BASIC_CELLS) return (cell >> 1) * BLOCK_BYTES + (cell & 1) * SECOND_CELL_OFFSET;
  const sector = AGED_CELL_SECTORS[Math.floor((cell - BASIC_CELLS) / MAX_BLOCKS)]!;
  return (cell % MAX_BLOCKS) * BLOCK_BYTES + sector * SECTOR_BYTES;
}

export function cellsWithin(sizeBytes: number, isAged = false): number[] {
  return [...ZEROS.keys()].filter((cell) => (isAged || cell < BASIC_CELLS) && offsetOf(cell) < sizeBytes);
}

export function bytesOf(value: number): Uint8Array {
  return new Uint8Array(new Uint32Array(CELL_BYTES / 4).fill(value).buffer);
}

/** NaN for bytes that no write has produced. */
export function valueIn(bytes: Uint8Array): number {
  const value = bytes.byteLength === CELL_BYTES ? new Uint32Array(Uint8Array.from(bytes).buffer)[0]! : Number.NaN;
  return Buffer.compare(bytes, bytesOf(value)) === 0 ? value : Number.NaN;
}

/** Each cell may have its value in either. */
export function either(one: Cells, other: Cells): Cells {
  return one.map((values, cell) => [...new Set([...values, ...other[cell]!])]);
}
