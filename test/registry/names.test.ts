import { describe, expect, it } from 'vitest';
import { ArchipelagoError } from '../../src/base/index.ts';
import { MAX_BLOCK_BYTES, MAX_VOLUME_BYTES, MIN_BLOCK_BYTES, volumeNameProblem } from '../../src/base/names.ts';
import {
  checkBlockSize,
  checkLabels,
  checkNodeName,
  checkSize,
  checkVolumeName,
  MAX_LABELS,
  quote,
} from '../../src/registry/names.ts';
import { KIB, MIB } from './harness.ts';

/** Returns the error's message and hint, or 'fine'. */
function verdict(check: () => void): string {
  try {
    check();
  } catch (error) {
    if (!(error instanceof ArchipelagoError)) throw error;
    expect(error.code).toBe('invalid-argument');
    expect(error.hint).toMatch(/./);
    return error.message;
  }
  return 'fine';
}

describe('a volume name', () => {
  const TOO_LONG = 'is longer than 255 bytes';
  const cases: [string, string][] = [
    ['disk', 'fine'],
    ['.', 'fine'],
    ['a b', 'fine'],
    ['Ελληνικά-δίσκος', 'fine'],
    ['💾', 'fine'],
    ['100%', 'fine'],
    ['"quoted"', 'fine'],
    ['x'.repeat(255), 'fine'],
    // 63 characters of four bytes each are 252 bytes. Three more bytes reach the limit.
    [`${'💾'.repeat(63)}xyz`, 'fine'],
    ['', 'empty'],
    ['a/b', 'has a "/"'],
    ['/', 'has a "/"'],
    ['a\nb', 'control character'],
    ['\u0000', 'control character'],
    ['\u007f', 'control character'],
    ['\u0085', 'control character'],
    ['\ud83d', 'not well-formed'],
    ['x'.repeat(256), TOO_LONG],
    ['é'.repeat(128), TOO_LONG],
    [`${'💾'.repeat(63)}wxyz`, TOO_LONG],
  ];
  it.each(cases)('%j: %s', (name, expected) => expect(verdict(() => checkVolumeName(name))).toContain(expected));

  it('is truncated and has its control characters escaped in messages', () => {
    expect(verdict(() => checkVolumeName('a\u001b[31m\u009b\u007f'))).toBe(
      String.raw`volume name "a\u001b[31m\u009b\u007f" has a control character`,
    );
    expect(verdict(() => checkVolumeName('x'.repeat(10_000))).length).toBeLessThan(150);
    expect(quote(`${'x'.repeat(79)}💾`)).toBe(`"${'x'.repeat(79)}${String.raw`\ud83d`}…"`);
  });
});

describe('a node name', () => {
  const cases: [string, boolean][] = [
    ['n1', true],
    ['rack-3.node_7', true],
    ['X'.repeat(63), true],
    ['X'.repeat(64), false],
    ['', false],
    ['-n', false],
    ['.n', false],
    ['a b', false],
    ['a/b', false],
    ['ñ', false],
    ['a\n', false],
  ];
  it.each(cases)('%j: %s', (name, fine) => expect(verdict(() => checkNodeName(name)) === 'fine').toBe(fine));
});

describe('a size', () => {
  const cases: [number, number, string][] = [
    [512, 4 * MIB, 'fine'],
    [MAX_VOLUME_BYTES, 4 * MIB, 'fine'],
    [MAX_VOLUME_BYTES, MAX_BLOCK_BYTES, 'fine'],
    [2 ** 48, 64 * KIB, 'fine'],
    [0, 4 * MIB, 'not above zero'],
    [-512, 4 * MIB, 'not above zero'],
    [Number.NaN, 4 * MIB, 'not above zero'],
    [Number.POSITIVE_INFINITY, 4 * MIB, 'not above zero'],
    [511, 4 * MIB, 'not a multiple of 512'],
    [512.5, 4 * MIB, 'not a multiple of 512'],
    [MAX_VOLUME_BYTES + 512, 4 * MIB, 'above the limit of 4 PiB'],
    [2 ** 48 + 512, 64 * KIB, 'more than 2^32 blocks'],
  ];
  it.each(cases)('%d in blocks of %d: %s', (size, blockSize, expected) =>
    expect(verdict(() => checkSize(size, blockSize))).toContain(expected),
  );

  it('is rejected with a suggested valid size', () => {
    expect(() => checkSize(1000, MIB)).toThrow(expect.objectContaining({ hint: 'the next larger multiple is 1024' }));
  });
});

describe('a block size', () => {
  it('is a power of two from 64 KiB to 64 MiB', () => {
    const allowed: number[] = [];
    for (let size = 1; size <= 2 ** 40; size *= 2)
      if (verdict(() => checkBlockSize(size)) === 'fine') allowed.push(size);
    expect(allowed).toHaveLength(11);
    expect([allowed[0], allowed.at(-1)]).toEqual([MIN_BLOCK_BYTES, MAX_BLOCK_BYTES]);
    for (const size of [0, -65536, 3 * MIB, 65537, 65536.5, Number.NaN, Number.POSITIVE_INFINITY]) {
      expect(verdict(() => checkBlockSize(size))).toContain(`block size ${size} is not allowed`);
    }
  });
});

describe('labels', () => {
  const cases: [string, string, boolean][] = [
    ['a', '', true],
    ['ganeti/metadata', 'originstname+instance1.example.com', true],
    ['9.A_z-x', 'ü'.repeat(127), true],
    ['a', 'ü'.repeat(128), false],
    ['a', 'tab\t', false],
    ['a', '\udc00', false],
    ['', 'x', false],
    ['_a', 'x', false],
    ['__proto__', 'x', false],
    ['a=b', 'x', false],
    ['a b', 'x', false],
    ['k'.repeat(63), 'x', true],
    ['k'.repeat(64), 'x', false],
  ];
  it.each(cases)('%j = %j: %s', (key, value, fine) =>
    expect(verdict(() => checkLabels({ [key]: value })) === 'fine').toBe(fine),
  );

  it('are limited in number', () => {
    const some = (count: number) => Object.fromEntries(Array.from({ length: count }, (_, i) => [`k${i}`, '']));
    expect(verdict(() => checkLabels(some(MAX_LABELS)))).toBe('fine');
    expect(verdict(() => checkLabels(some(MAX_LABELS + 1)))).toContain('too many');
    expect(verdict(() => checkLabels({ fine: '', 'not fine': '' }))).toContain('"not fine"');
  });
});

describe('an error result', () => {
  /** The wording of the first release. Results must be identical on all nodes, so these must not change. */
  const NAME = 'a name is 1 to 255 bytes of UTF-8 without "/" and control characters';
  const cases: [() => void, string, string][] = [
    [() => checkVolumeName(''), 'the volume name is empty', NAME],
    [() => checkVolumeName('a/b'), 'volume name "a/b" has a "/"', NAME],
    [() => checkVolumeName('a/\n'), String.raw`volume name "a/\n" has a control character`, NAME],
    [() => checkVolumeName('\ud800/'), String.raw`volume name "\ud800/" is not well-formed Unicode`, NAME],
    [() => checkVolumeName('é'.repeat(128)), `volume name "${'é'.repeat(80)}…" is longer than 255 bytes`, NAME],
    [
      () => checkNodeName('a b'),
      'node name "a b" is not allowed',
      'a node name is 1 to 63 of A-Z a-z 0-9 . _ - and starts with a letter or digit',
    ],
    [() => checkSize(0, MIB), 'size 0 is not above zero', 'a size is a positive multiple of 512 bytes'],
    [
      () => checkSize(2 ** 53, MIB),
      'size 9007199254740992 is above the limit of 4 PiB',
      'the largest volume has 4503599627370496 bytes',
    ],
    [() => checkSize(1000, MIB), 'size 1000 is not a multiple of 512', 'the next larger multiple is 1024'],
    [
      () => checkSize(2 ** 49, 64 * KIB),
      'size 562949953421312 needs more than 2^32 blocks of 65536 bytes',
      'with this block size a volume has at most 281474976710656 bytes; a larger block size allows more',
    ],
    [
      () => checkBlockSize(1000),
      'block size 1000 is not allowed',
      'a block size is a power of two from 64K (65536) to 64M (67108864)',
    ],
    [
      () => checkLabels({ 'a b': '' }),
      'label key "a b" is not allowed',
      'a label key is 1 to 63 of A-Z a-z 0-9 . _ - / and starts with a letter or digit',
    ],
    [
      () => checkLabels({ a: '\t' }),
      String.raw`value "\t" of label "a" has a control character`,
      'a label value is up to 255 bytes of UTF-8 without control characters',
    ],
  ];
  it.each(cases)('%s: %s', (check, message, hint) => {
    expect(check).toThrow(expect.objectContaining({ code: 'invalid-argument', message, hint }));
  });

  it('treats U+0000-U+001F and U+007F-U+009F as control characters in any Unicode version', () => {
    const refused: number[] = [];
    for (let code = 0; code <= 0xffff; code++) {
      const isHalf = code >= 0xd800 && code < 0xe000;
      if (code !== 0x2f && !isHalf && volumeNameProblem(String.fromCharCode(code)) !== null) refused.push(code);
    }
    const range = (from: number, to: number) => Array.from({ length: to - from + 1 }, (_, i) => from + i);
    expect(refused).toEqual([...range(0, 0x1f), ...range(0x7f, 0x9f)]);
  });
});
