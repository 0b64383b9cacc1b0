/** Formatting of human-readable sizes. */
import { plural } from '../base/index.ts';

const UNITS = ['', 'K', 'M', 'G', 'T', 'P'];

/** In a sentence, a size without a unit would read as a number of files. */
export const sizeWithUnit = (bytes: number): string => (bytes < 1000 ? plural(bytes, 'byte') : formatSize(bytes));

/** Formats a size with at most three digits before the decimal point: 10G, 1.5M, 512. */
export function formatSize(bytes: number): string {
  let unit = 0;
  let value = bytes;
  while (value >= 1000 && unit < UNITS.length - 1) {
    value /= 1024;
    unit++;
  }
  const digits = unit === 0 || value >= 100 || Number.isInteger(value) ? 0 : 1;
  return `${value.toFixed(digits)}${UNITS[unit]}`;
}
