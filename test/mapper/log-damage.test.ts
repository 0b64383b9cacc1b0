/** Damage that would look like a torn tail or an empty map from the journal segments alone. */
import { describe, expect, it } from 'vitest';
import type { Epoch } from '../../src/base/index.ts';
import { encodeHeader } from '../../src/mapper/core/header.ts';
import { applyGenerations, NO_GENERATIONS } from '../../src/mapper/core/live.ts';
import { damageOf, type LogRules } from '../../src/mapper/log-damage.ts';
import { cut, flip, lose, Segment, type StoredSegment, volume } from './core/segments.ts';
import { generation, plain } from './core/support.ts';

const RULES: LogRules = { volume, bootId: 'boot-a', isSelfContained: false, expected: 'anything' };

function problemOf(
  segments: StoredSegment[],
  rules: Partial<LogRules> = {},
  header: Uint8Array | null = null,
): string | null {
  return damageOf({ header, segments }, { ...RULES, ...rules })?.message ?? null;
}

describe('the last frame of a journal', () => {
  const { found, ends } = new Segment(0).append([plain(1, 1)], true).append([plain(2, 1)]);
  const [start, end] = ends as [number, number];
  const bits = Array.from({ length: 8 * (end - start) }, (_, bit) => 8 * start + bit);
  const lengths = Array.from({ length: end - start - 1 }, (_, length) => start + 1 + length);

  it('is corrupt with any flipped bit, under the boot that wrote it', () => {
    expect(bits.filter((bit) => !problemOf([flip(found, bit)])?.includes('damaged last frame'))).toEqual([]);
  });

  it('is torn with any flipped bit after a reboot', () => {
    expect(bits.filter((bit) => problemOf([flip(found, bit)], { bootId: 'boot-b' }) !== null)).toEqual([]);
  });

  it('is torn if it is truncated or reads as zeros', () => {
    expect(lengths.filter((length) => problemOf([cut(found, length)]) !== null)).toEqual([]);
    expect(problemOf([lose(found, start)])).toBeNull();
  });

  it('is never torn in a store whose appends are atomic', () => {
    expect(lengths.filter((length) => problemOf([cut(found, length)], { isExact: true }) === null)).toEqual([]);
    const next = new Segment(1).append([plain(3, 1)]).found;
    expect(problemOf([found, cut(next, 20)], { isExact: true })).toContain('never tears');
    expect(problemOf([found, cut(next, 0)], { isExact: true })).toBeNull();
  });
});

describe('a journal that starts without a predecessor, as after a clean release', () => {
  const { found, bytes } = new Segment(3).append([plain(1, 1)]);
  const expected = { segment: 3, length: bytes.byteLength };
  const live = applyGenerations(NO_GENERATIONS, { kind: 'takeover', generation: generation(1) });
  const headerAt = (segment: number) => encodeHeader(volume, 1 as Epoch, { ...live, root: null, segment });

  it('needs the header that points to its first segment', () => {
    expect(problemOf([found], { expected }, headerAt(3))).toBeNull();
    expect(problemOf([found], { expected })).toContain('has lost its header');
    expect(problemOf([found], { expected }, headerAt(2))).toContain('has an outdated header');
  });

  it('may start after a torn segment', () => {
    expect(problemOf([{ number: 2, bytes: new Uint8Array(5) }, found], { expected }, headerAt(2))).toBeNull();
  });

  it('is used as it is once the loss is accepted', () => {
    expect(problemOf([found], { expected: null })).toBeNull();
  });
});
