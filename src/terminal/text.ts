/** Safe display of user-supplied text: it cannot control the terminal, and different names look different. */
import { createRequire } from 'node:module';

const require = createRequire(import.meta.url);

/**
 * Characters that a terminal interprets or hides: control characters, bidirectional marks and zero-width characters.
 */
const INVISIBLE = /[\p{Cc}\p{Cf}\p{Zl}\p{Zp}\p{Noncharacter_Code_Point}\u115f\u1160\u3164\uffa0]/gu;
/** Greek and Cyrillic homoglyphs, and the Latin letters that they resemble. */
const HOMOGLYPHS = [
  'αаοоеесрухіјѕԁһΑАΒВЕЕΗНΙІΚКΜМΝΟОΡРΤТΧХΥСЅЈ',
  'aaooeecpyxijsdhAABBEEHHIIKKMMNOOPPTTXXYCSJ',
] as const;
const LATIN = new Map([...HOMOGLYPHS[0]].map((letter, place) => [letter, HOMOGLYPHS[1][place]!]));

/** Escapes control and invisible characters for display on a terminal. */
export function visible(text: string): string {
  return text.replace(INVISIBLE, (character) => `\\u{${character.codePointAt(0)!.toString(16)}}`);
}

/**
 * Escapes multi-line text. Continuation lines are indented, so that they cannot be mistaken for the CLI's own output.
 */
export function visibleLines(text: string): string {
  return text.split('\n').map(visible).join('\n  ');
}

/** Escapes control characters except line feeds and tabs, for output that is already formatted. */
export function withoutControls(text: string): string {
  return text.replace(/[^\P{Cc}\n\t]/gu, visible);
}

/** Returns the width of escaped text in terminal columns. */
export function width(text: string): number {
  if (/^[ -~…]*$/.test(text)) return text.length;
  // Loading the library takes about 7 ms, which most commands do not need to spend.
  const { default: stringWidth } = require('fast-string-width') as typeof import('fast-string-width');
  // The library counts each jamo of a decomposed Hangul syllable, and no spacing marks.
  const composed = text.normalize('NFC');
  return stringWidth(composed) + (composed.match(/\p{Mc}/gu)?.length ?? 0);
}

/** Splits text into the characters that a reader sees. */
export function graphemes(text: string): string[] {
  if (/^[ -~]*$/.test(text)) return [...text];
  return Array.from(new Intl.Segmenter().segment(text), ({ segment }) => segment);
}

/** Fits escaped text into a number of terminal columns, by replacing its middle with an ellipsis. */
export function shorten(text: string, columns: number): string {
  if (width(text) <= columns) return text;
  const characters = graphemes(text);
  const take = (from: readonly string[], available: number) => {
    let used = 0;
    return from.filter((character) => {
      used += width(character);
      return used <= available;
    });
  };
  const start = take(characters, Math.floor(columns / 2)).join('');
  const end = take(characters.toReversed(), columns - 1 - width(start));
  return `${start}…${end.reverse().join('')}`;
}

/** Returns a key that is equal for visually confusable names. */
export function appearance(name: string): string {
  const seen = name.normalize('NFKD').replace(INVISIBLE, '').replace(/\p{M}/gu, '');
  return [...seen]
    .map((letter) => LATIN.get(letter) ?? letter)
    .join('')
    .toLowerCase()
    .replace(/\s+/g, ' ')
    .trim();
}

/** Quotes a string as one shell word. */
export function quoted(word: string): string {
  return /^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", `'\\''`)}'`;
}
