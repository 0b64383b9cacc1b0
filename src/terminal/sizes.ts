/** Parsing and formatting of human-readable sizes. */
import { ArchipelagoError, blockSizeProblem, refuseProblem, sizeProblem } from '../base/index.ts';

const UNITS = ['', 'K', 'M', 'G', 'T', 'P'];

/** Parses bytes, or a number with K, M, G, T or P (powers of 1024). `option` is the name used in error messages. */
export function parseSize(text: string, option: string): number {
  const bytes = parseBytes(text, option);
  refuseProblem(`${option} '${text}'`, sizeProblem(bytes));
  return bytes;
}

export function parseBlockSize(text: string): number {
  const bytes = parseBytes(text, '--block-size');
  refuseProblem(`--block-size '${text}'`, blockSizeProblem(bytes));
  return bytes;
}

/** Like `parseSize`, without the rules for the size of a volume. */
export function parseBytes(text: string, option: string): number {
  const match = /^(\d+)([KMGTP]?)$/i.exec(text);
  if (match !== null) return Number(match[1]) * 1024 ** UNITS.indexOf(match[2]!.toUpperCase());
  const hint = 'sizes are bytes or a whole number with K, M, G, T or P, for example 10G';
  throw new ArchipelagoError('invalid-argument', `${option} '${text}' is not a size`, { hint });
}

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
