/** A *cell* is half a sector, so that changes can split sectors. It holds the number of a write, or 0 for zeros. */
import { SECTOR_BYTES, viewOf } from '../../../src/base/index.ts';

export const SECTOR_CELLS = 2;
export const CELL_BYTES = SECTOR_BYTES / SECTOR_CELLS;
export const BLOCK_BYTES = 64 * 1024;
export const BLOCK_CELLS = BLOCK_BYTES / CELL_BYTES;
/** The value of a cell that is torn, misplaced, or from a buffer that its client has reused. */
const GARBAGE = -1;

/** Fills `data` with the cells from `first` on. */
export function fillCells(data: Uint8Array, first: number, valueAt: (cell: number) => number): void {
  const view = viewOf(data.fill(0));
  for (let at = 0, cell = first; at < data.byteLength; at += CELL_BYTES, cell++) {
    const value = valueAt(cell);
    if (value === 0) continue;
    view.setInt32(at, value);
    view.setInt32(at + 4, cell);
    view.setInt32(at + CELL_BYTES - 4, value);
  }
}

/** Returns the values of the cells in `data`, the first of which is `first`. */
export function valuesOf(data: Uint8Array, first: number): number[] {
  const view = viewOf(data);
  const values: number[] = [];
  for (let at = 0; at < data.byteLength; at += CELL_BYTES) {
    const value = view.getInt32(at);
    const cell = value === 0 ? 0 : first + values.length;
    values.push(view.getInt32(at + 4) === cell && view.getInt32(at + CELL_BYTES - 4) === value ? value : GARBAGE);
  }
  return values;
}
