/** Formats figures for people. Each function shows a missing value as a dash, never as 0. */

type Figure = number | null | undefined;

const MISSING = '–';
const BYTE_UNITS = ['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB', 'EiB'];
const SIZE_UNITS = ['', ...'KMGTP'];
const WHOLE = new Intl.NumberFormat('en-US', { maximumFractionDigits: 0 });
const THREE_DIGITS = new Intl.NumberFormat('en-US', { maximumSignificantDigits: 3 });
const TWO_DIGITS = new Intl.NumberFormat('en-US', { maximumSignificantDigits: 2 });

function formatter(format: (value: number) => string): (value: Figure) => string {
  return (value) => (typeof value === 'number' && Number.isFinite(value) ? format(value) : MISSING);
}

/** 12,345 */
export const formatCount = formatter((value) => WHOLE.format(value));

/** 1.5 GiB */
export const formatBytes = formatter((bytes) => {
  let unit = 0;
  while (Math.abs(bytes) / 1024 ** unit >= 999.5 && unit < BYTE_UNITS.length - 1) unit++;
  return `${(unit === 0 ? WHOLE : THREE_DIGITS).format(bytes / 1024 ** unit)} ${BYTE_UNITS[unit]}`;
});

/** 12.5 MiB/s */
export const formatThroughput = formatter((bytesPerSecond) => `${formatBytes(bytesPerSecond)}/s`);

/** 0.5, 840, 12.4k */
export const formatRate = formatter((rate) => {
  if (rate >= 999_500) return `${THREE_DIGITS.format(rate / 1e6)}M`;
  if (rate >= 999.5) return `${THREE_DIGITS.format(rate / 1e3)}k`;
  return (rate < 10 ? TWO_DIGITS : WHOLE).format(rate);
});

/** 420 µs, 3.1 ms, 1.2 s */
export const formatLatency = formatter((ms) => {
  if (ms >= 999.5) return `${THREE_DIGITS.format(ms / 1000)} s`;
  return ms < 0.9995 ? `${WHOLE.format(1000 * ms)} µs` : `${(ms < 10 ? TWO_DIGITS : WHOLE).format(ms)} ms`;
});

/** Takes a fraction. Only 0 and 1 are shown as 0% and 100%. */
export const formatPercent = formatter((fraction) => {
  if (fraction > 0 && fraction < 0.01) return '<1%';
  return `${fraction < 1 ? Math.min(99, Math.round(100 * fraction)) : Math.round(100 * fraction)}%`;
});

/** 250 ms, 42 s, 5 min, 3 h, 12 days */
export const formatDuration = formatter((ms) => {
  if (ms < 1000) return `${Math.round(Math.max(0, ms))} ms`;
  if (ms < 60_000) return `${Math.floor(ms / 1000)} s`;
  if (ms < 3_600_000) return `${Math.floor(ms / 60_000)} min`;
  return ms < 48 * 3_600_000 ? `${Math.floor(ms / 3_600_000)} h` : `${Math.round(ms / 86_400_000)} days`;
});

/** Like `formatDuration`, for a setting, which must not be rounded: 60 h, 90 min, 7 days */
export function exactDuration(ms: number): string {
  if (ms >= 48 * 3_600_000 && ms % 86_400_000 === 0) return `${ms / 86_400_000} days`;
  if (ms % 3_600_000 === 0) return `${ms / 3_600_000} h`;
  return ms % 60_000 === 0 ? `${ms / 60_000} min` : `${ms / 1000} s`;
}

/** just now, 5 min ago, in 3 h */
export function formatRelative(timeMs: number, nowMs: number): string {
  const ageMs = nowMs - timeMs;
  if (Math.abs(ageMs) < 10_000) return 'just now';
  return ageMs < 0 ? `in ${formatDuration(-ageMs)}` : `${formatDuration(ageMs)} ago`;
}

const twoDigits = (value: number) => String(value).padStart(2, '0');

/** 18:29:05, in the local time zone */
export function formatClock(time: string | number): string {
  const date = new Date(time);
  return [date.getHours(), date.getMinutes(), date.getSeconds()].map(twoDigits).join(':');
}

/** 2026-03-01 18:29:05, in the local time zone */
export function formatDateTime(time: string | number): string {
  const date = new Date(time);
  return `${[date.getFullYear(), date.getMonth() + 1, date.getDate()].map(twoDigits).join('-')} ${formatClock(time)}`;
}

/** 1 volume, 2 volumes */
export function plural(count: number, noun: string, nouns = `${noun}s`): string {
  return `${formatCount(count)} ${count === 1 ? noun : nouns}`;
}

/** n1, n2 and n3; n1, n2, n3 and 5 more */
export function formatList(items: readonly string[], limit = 3): string {
  const shown = items.length > limit + 1 ? [...items.slice(0, limit), `${items.length - limit} more`] : items;
  return new Intl.ListFormat('en-GB').format(shown);
}

/** Shows bidirectional controls as code points, so that a user's text cannot reorder itself or its surroundings. */
export function plainText(text: string): string {
  return text.replace(
    /\p{Bidi_Control}/gu,
    (mark) => `<U+${mark.charCodeAt(0).toString(16).toUpperCase().padStart(4, '0')}>`,
  );
}

/** Turns a message of the API, which starts in lower case, into a sentence. */
export function sentence(text: string): string {
  // Only a plain word is capitalized: a name such as n1 must keep its case.
  const capitalized = plainText(text).replace(/^[a-z](?=[a-z]*[ ,])/, (letter) => letter.toUpperCase());
  return /[.!?]$/.test(capitalized) ? capitalized : `${capitalized}.`;
}

/** Returns the shortest text that `parseSize` reads as exactly this size. */
export function exactSize(bytes: number): string {
  const unit = bytes === 0 ? 0 : SIZE_UNITS.findLastIndex((_, power) => bytes % 1024 ** power === 0);
  return `${bytes / 1024 ** unit}${SIZE_UNITS[unit]}`;
}
