/** Text for errors, logs and JSON output: limits on untrusted text, trimming, and plurals. */

/**
 * The characters that `JSON.stringify` leaves unescaped although a terminal interprets or hides them: DEL, C1, format
 * characters and line separators.
 */
const UNESCAPED_CONTROLS = /[\x7f-\x9f\p{Cf}\u2028\u2029]/gu;

/** Returns equivalent JSON that is safe to print on a terminal. */
export function escapeJsonControls(json: string): string {
  const escapeUnit = (unit: string) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`;
  return json.replace(UNESCAPED_CONTROLS, (character) => character.split('').map(escapeUnit).join(''));
}

/** Removes the middle of a longer text: an error message usually begins with its subject and ends with its cause. */
export function abbreviate(text: string, maxLength: number): string {
  if (text.length <= maxLength) return text;
  const half = Math.floor((maxLength - 1) / 2);
  return `${text.slice(0, half)}…${text.slice(-half)}`.toWellFormed();
}

/** The lookbehind keeps the search linear in a long run of slashes that does not end the text. */
export const withoutTrailingSlashes = (text: string): string => text.replace(/(?<!\/)\/+$/, '');

/** Matches a character outside XML 1.0's `Char`. Not even a character reference can represent it. */
export const NOT_IN_XML = /[^\t\n\r -\ud7ff\ue000-\ufffd\u{10000}-\u{10ffff}]/u;

/** Returns "1 volume" or "2 volumes". Results of registry commands contain this text, so its form must not change. */
export function plural(count: number, noun: string, nouns = `${noun}s`): string {
  return `${count} ${count === 1 ? noun : nouns}`;
}

const MAX_NAMES = 10;

export function shortList(names: readonly string[]): string {
  const more = names.length > MAX_NAMES ? ` and ${names.length - MAX_NAMES} more` : '';
  return names.slice(0, MAX_NAMES).join(', ') + more;
}
