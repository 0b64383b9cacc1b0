/**
 * The parsers of sizes, durations and counts, for the CLI, the integrations and the dashboard. They accept every form
 * that the product prints, and compute with integers. The browser loads this file, so it imports nothing.
 */

/** The message is complete, for a form. `parseArgument` builds a coded error from the parts. */
export class QuantityError extends Error {
  readonly problem: string;
  readonly hint: string;

  constructor(text: string, problem: string, hint: string) {
    super(`'${text}' ${problem}; ${hint}`);
    this.problem = problem;
    this.hint = hint;
  }
}

const SECTOR_BYTES = 512n;
const SIZE_PREFIXES = ['', ...'KMGTPE'];
const NUMBER = String.raw`(\d+(?:\.\d+)?|\.\d+)`;
const SIZE = new RegExp(String.raw`^${NUMBER}\s*(?:([KMGTPE])(iB?|B)?|B|bytes?)?$`, 'i');
/** The form of `volume info`: 1.3G (1395864576 bytes). */
const SIZE_WITH_BYTES = /^([\d.]+[KMGTP]) \((\d+) bytes\)$/;
/** The form of the dashboard. With any other unit, the comma could be a decimal one. */
const GROUPED_BYTES = /^[1-9]\d{0,2}(,\d{3})+ bytes$/;

/** For code that browsers load, which cannot import `base`. */
export const DAY_MS = 86_400_000;
const MAX_DAYS = 1_000_000_000n;
const DAY_MICROSECONDS = 86_400_000_000n;
/** The spellings of each unit, the largest first, and its length in microseconds. */
const DURATION_UNITS = Object.entries({
  'w|weeks?': 7n * DAY_MICROSECONDS,
  'd|days?': DAY_MICROSECONDS,
  'h|hrs?|hours?': 3_600_000_000n,
  'm|mins?|minutes?': 60_000_000n,
  's|secs?|seconds?': 1_000_000n,
  ms: 1000n,
  '[uµμ]s': 1n,
});
/** Units are in lower case: `10M` may be meant as a size or as months, and must not pass for ten minutes. */
const DURATION = new RegExp(
  `^${DURATION_UNITS.map(([spellings]) => String.raw`(?:${NUMBER}\s*(?:${spellings})\s*)?`).join('')}$`,
);

/** Returns the bytes of 512, 10G, 10Gi or 1.5 GiB. Units are powers of 1024, and a part of a byte is rounded up. */
export function parseSize(text: string): number {
  return readSize(text, 1n).bytes;
}

/** Like `parseSize`, but rounds a size with a fraction, such as 1.3G, up to whole sectors. */
export function parseVolumeSize(text: string): number {
  return readSize(text, SECTOR_BYTES).bytes;
}

/** Like `parseVolumeSize`, for a resize. A rounded display of the current size must not cut off the volume's end. */
export function parseNewSize(text: string, currentBytes: number): number {
  const { bytes, lastDigitBytes } = readSize(text, SECTOR_BYTES);
  if (bytes >= currentBytes || currentBytes - bytes > lastDigitBytes / 2) return bytes;
  const hint = `to cut off the last ${currentBytes - bytes} bytes, write ${bytes}`;
  throw new QuantityError(text, `is the current size of ${currentBytes} bytes, rounded down`, hint);
}

/** Returns the bytes per second of 20M or 20 MiB/s. */
export function parseBandwidth(text: string): number {
  return parseSize(text.replace(/\/s\s*$/, ''));
}

/** Returns the milliseconds, rounded up, of 90s, 1d12h or 1.5 days. A number without a unit has `defaultUnit`. */
export function parseDuration(text: string, defaultUnit?: 's' | 'd'): number {
  const trimmed = text.trim();
  if (trimmed === '0') return 0;
  const match = DURATION.exec(/^[\d.]+$/.test(trimmed) ? trimmed + (defaultUnit ?? '') : trimmed);
  if (match === null || trimmed === '')
    throw new QuantityError(text, 'is not a valid duration', 'use s, m, h, d or w, as in 30m, 1.5h or 1d12h');
  const microseconds = DURATION_UNITS.reduce((sum, [, unit], place) => sum + times(match[place + 1] ?? '0', unit), 0n);
  if (microseconds > MAX_DAYS * DAY_MICROSECONDS)
    throw new QuantityError(text, 'is too long', `a duration has at most ${MAX_DAYS} days`);
  return Number(divideUp(microseconds, 1000n));
}

/** Returns the value of 12345 or 12,345. */
export function parseCount(text: string): number {
  const count = Number(text.replaceAll(',', ''));
  if (/^(\d+|[1-9]\d{0,2}(,\d{3})+)$/.test(text.trim()) && Number.isSafeInteger(count)) return count;
  throw new QuantityError(text, 'is not a count', 'write a whole number, such as 500');
}

/** Recognizes the words for "no limit". The meaning of 0 is up to the caller: a quota of 0 is a limit. */
export function isNoLimit(text: string): boolean {
  return /^(none|off)$/i.test(text.trim());
}

/** `lastDigitBytes` is the value of the last digit of a fraction, and 0 for a whole number. */
function readSize(text: string, stepBytes: bigint): { bytes: number; lastDigitBytes: number } {
  const [, number, letter = '', suffix = ''] = SIZE.exec(exactPart(text.trim())) ?? [];
  const prefix = letter.toUpperCase();
  if (number === undefined || (prefix === '' && decimalsOf(number) > 0))
    throw new QuantityError(text, 'is not a size', 'write bytes, or a number with K, M, G, T or P, as in 10G or 1.5T');
  const power = BigInt(SIZE_PREFIXES.indexOf(prefix));
  const roundUp = (bytes: bigint) => divideUp(bytes, stepBytes) * stepBytes;
  if (suffix.toUpperCase() === 'B') {
    const decimal = roundUp(times(number, 1000n ** power));
    const problem = `is ambiguous: write ${number}${prefix}iB for powers of 1024, or ${decimal} for powers of 1000`;
    throw new QuantityError(text, problem, `${number}${prefix} is short for ${number}${prefix}iB`);
  }
  const unit = 1024n ** power;
  const decimals = decimalsOf(number);
  const bytes = Number(decimals === 0 ? times(number, unit) : roundUp(times(number, unit)));
  if (!Number.isSafeInteger(bytes)) throw new QuantityError(text, 'is too large', 'a size must be below 8 PiB');
  return { bytes, lastDigitBytes: decimals === 0 ? 0 : Number(unit) / 10 ** decimals };
}

/** Returns the bytes of `GROUPED_BYTES`, or of `SIZE_WITH_BYTES` unless an edit has made its two parts disagree. */
function exactPart(text: string): string {
  if (GROUPED_BYTES.test(text)) return text.replaceAll(',', '');
  const [, rounded, exact] = SIZE_WITH_BYTES.exec(text) ?? [];
  if (rounded === undefined || exact === undefined) return text;
  const { bytes, lastDigitBytes } = readSize(rounded, 1n);
  const toleranceBytes = (lastDigitBytes || parseSize(`1${rounded.at(-1)}`)) / 2 + 1;
  return Math.abs(Number(exact) - bytes) <= toleranceBytes ? exact : text;
}

function decimalsOf(number: string): number {
  return number.split('.')[1]?.length ?? 0;
}

/** Multiplies a decimal number, and rounds the product up. */
function times(number: string, factor: bigint): bigint {
  return divideUp(BigInt(number.replace('.', '')) * factor, 10n ** BigInt(decimalsOf(number)));
}

function divideUp(dividend: bigint, divisor: bigint): bigint {
  return (dividend + divisor - 1n) / divisor;
}
