/** Text that users typed, where others read it: it stays text, and two names that differ look different. */
import { createRequire } from 'node:module';

const require = createRequire(import.meta.url);

/**
 * What a terminal acts upon or does not show: control characters, marks of direction, and characters without a width.
 */
const UNSEEN = /[\p{Cc}\p{Cf}\p{Zl}\p{Zp}\p{Noncharacter_Code_Point}\u115f\u1160\u3164\uffa0]/gu;
/** Letters of Greek and Cyrillic that fonts draw as Latin ones, and these. */
const LOOKALIKES = [
  'αаοоеесрухіјѕԁһΑАΒВЕЕΗНΙІΚКΜМΝΟОΡРΤТΧХΥСЅЈ',
  'aaooeecpyxijsdhAABBEEHHIIKKMMNOOPPTTXXYCSJ',
] as const;
const LATIN = new Map([...LOOKALIKES[0]].map((letter, place) => [letter, LOOKALIKES[1][place]!]));

/** As a terminal may get it. */
export function visible(text: string): string {
  return text.replace(UNSEEN, (character) => `\\u{${character.codePointAt(0)!.toString(16)}}`);
}

/** As many lines as it has. Those after the first are indented, so that no text passes for a line of ours. */
export function visibleLines(text: string): string {
  return text.split('\n').map(visible).join('\n  ');
}

/** For output that is laid out already: escapes control characters except line feeds and tabs. */
export function withoutControls(text: string): string {
  return text.replace(/[^\P{Cc}\n\t]/gu, visible);
}

/** The terminal columns of visible text. */
export function width(text: string): number {
  if (/^[ -~…]*$/.test(text)) return text.length;
  // Loading the library takes about 7 ms, which most commands do not need to spend.
  const { default: stringWidth } = require('fast-string-width') as typeof import('fast-string-width');
  // The library counts each jamo of a decomposed Hangul syllable, and no spacing marks.
  const composed = text.normalize('NFC');
  return stringWidth(composed) + (composed.match(/\p{Mc}/gu)?.length ?? 0);
}

/** Equal for names that a reader takes for the same. */
export function appearance(name: string): string {
  const seen = name.normalize('NFKD').replace(UNSEEN, '').replace(/\p{M}/gu, '');
  return [...seen]
    .map((letter) => LATIN.get(letter) ?? letter)
    .join('')
    .toLowerCase()
    .replace(/\s+/g, ' ')
    .trim();
}

/** As one word of a shell. */
export function quoted(word: string): string {
  return /^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", `'\\''`)}'`;
}
