/** The content of a simulated sector is one number: that of the write, or 0 for zeros. */
import { SECTOR_BYTES, viewOf } from '../../../src/base/index.ts';

export const BLOCK_BYTES = 64 * 1024;
export const BLOCK_SECTORS = BLOCK_BYTES / SECTOR_BYTES;
/** The value of a sector that is torn, misplaced, or from a buffer that its client has reused. */
const GARBAGE = -1;

/** Fills `data` with the sectors from `first` on. */
export function fillSectors(data: Uint8Array, first: number, valueAt: (sector: number) => number): void {
  const view = viewOf(data.fill(0));
  for (let at = 0, sector = first; at < data.byteLength; at += SECTOR_BYTES, sector++) {
    const value = valueAt(sector);
    if (value === 0) continue;
    view.setInt32(at, value);
    view.setInt32(at + 4, sector);
    view.setInt32(at + SECTOR_BYTES - 4, value);
  }
}

/** Returns the values of the sectors in `data`, the first of which is `first`. */
export function valuesOf(data: Uint8Array, first: number): number[] {
  const view = viewOf(data);
  const values: number[] = [];
  for (let at = 0; at < data.byteLength; at += SECTOR_BYTES) {
    const value = view.getInt32(at);
    const sector = value === 0 ? 0 : first + values.length;
    values.push(view.getInt32(at + 4) === sector && view.getInt32(at + SECTOR_BYTES - 4) === value ? value : GARBAGE);
  }
  return values;
}
