import fc from 'fast-check';

const FIRST_SURROGATE = 0xd800;
const SURROGATES = 0x800;

/** Any Unicode character, like fast-check's unit `binary`, which builds and retains a table of all of them. */
export const anyCharacter = fc.nat(0x10ffff - SURROGATES).map(
  (index) => String.fromCodePoint(index < FIRST_SURROGATE ? index : index + SURROGATES),
  // With the inverse, fast-check also generates its awkward strings, such as `__proto__`.
  (character) => {
    if (typeof character !== 'string' || [...character].length !== 1) throw new Error('not a single character');
    const code = character.codePointAt(0)!;
    return code < FIRST_SURROGATE ? code : code - SURROGATES;
  },
);
