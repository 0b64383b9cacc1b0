/** The parsers of sizes, durations and counts, against the formatters and the released syntax. */
import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { parseRowLimit } from '../../../src/api/text/arguments.ts';
import {
  parseBandwidth,
  parseCount,
  parseDuration,
  parseNewSize,
  parseSize,
  parseVolumeSize,
} from '../../../src/api/text/quantities.ts';
import * as web from '../../../src/gateway/web/format.ts';
import { formatSize } from '../../../src/terminal/sizes.ts';
import { formatRetention } from '../../../src/terminal/times.ts';

const GIB = 2 ** 30;

/** Positive numbers, spread evenly over the magnitudes. */
function numbersUpTo(bits: number): number[] {
  const numbers = fc
    .integer({ min: 1, max: bits })
    .chain((each) => fc.integer({ min: 2 ** (each - 1), max: 2 ** each }));
  return fc.sample(numbers, { seed: 1, numRuns: 300 });
}

const deviation = (parsed: number, value: number) => Math.abs(parsed / value - 1);

describe('sizes', () => {
  it.each([
    ['10Gi', 10 * GIB],
    [' 10 gib ', 10 * GIB],
    ['1.5G', 1.5 * GIB],
    ['.5K', 512],
    ['512 bytes', 512],
    ['1.3G', 1_395_864_372],
    ['1.00000000000000000001K', 1025],
    ['9007199254740991', Number.MAX_SAFE_INTEGER],
  ])('%j has %i bytes', (text, bytes) => expect(parseSize(text)).toBe(bytes));

  it.each(['', '1.5', '1,5G', '1.G', '1i', '1G1M', '-1', '1e3', '8P', '1G/s', '2.0G (1073742336 bytes)'])(
    '%j is refused',
    (text) => expect(() => parseSize(text)).toThrow(`'${text}' is`),
  );

  it('with a decimal unit get both spellings, which are valid', () => {
    expect(() => parseSize('10GB')).toThrow('write 10GiB for powers of 1024, or 10000000000 for');
    expect(() => parseVolumeSize('1 mb')).toThrow('write 1MiB for powers of 1024, or 1000448 for');
  });

  it('are read as printed', () => {
    for (const bytes of numbersUpTo(52)) {
      expect(deviation(parseSize(formatSize(bytes)), bytes)).toBeLessThan(0.05);
      expect(deviation(parseSize(web.formatBytes(bytes)), bytes)).toBeLessThan(0.006);
      expect(parseBandwidth(web.formatThroughput(bytes))).toBe(parseSize(web.formatBytes(bytes)));
      expect([parseSize(web.exactSize(bytes)), parseCount(web.formatCount(bytes))]).toEqual([bytes, bytes]);
      if (bytes >= 1000) expect(parseSize(`${formatSize(bytes)} (${bytes} bytes)`)).toBe(bytes);
    }
  });

  it('of volumes are rounded up to sectors only if they have a fraction', () => {
    expect(['1.3G', '1.5K', '513'].map(parseVolumeSize)).toEqual([1_395_864_576, 1536, 513]);
  });

  it('with a fraction never shrink the volume that they were printed for', () => {
    for (const bytes of numbersUpTo(43).map((sectors) => sectors * 512)) {
      for (const text of [formatSize(bytes), web.formatBytes(bytes)].filter((each) => each.includes('.'))) {
        if (parseVolumeSize(text) < bytes) expect(() => parseNewSize(text, bytes)).toThrow('rounded down');
        else expect(parseNewSize(text, bytes)).toBe(parseVolumeSize(text));
      }
    }
    expect([parseNewSize('1.5G', 2 * GIB), parseNewSize('1G', GIB + 512)]).toEqual([1.5 * GIB, GIB]);
  });
});

describe('durations', () => {
  it.each([
    ['0', 0],
    ['1w', 604_800_000],
    ['1d12h', 129_600_000],
    ['1 hour 30 minutes', 5_400_000],
    ['1.1h', 3_960_000],
    ['1m5ms', 60_005],
    ['420us', 1],
    ['999999999d', 999_999_999 * 86_400_000],
  ])('%j has %i ms', (text, ms) => expect(parseDuration(text)).toBe(ms));

  it.each(['', '90', '1h30', '1h1h', '1m1h', '10M', '1mo', '-1h', '999999999w'])('%j is refused', (text) => {
    expect(() => parseDuration(text)).toThrow(`'${text}' is`);
  });

  it('are read as printed', () => {
    for (const ms of numbersUpTo(38)) {
      expect(parseDuration(formatRetention(ms))).toBe(ms);
      expect(web.formatDuration(parseDuration(web.formatDuration(ms)))).toBe(web.formatDuration(ms));
    }
    for (const ms of numbersUpTo(19)) expect(deviation(parseDuration(web.formatLatency(ms)), ms)).toBeLessThan(0.006);
  });
});

it('the released syntax keeps its values', () => {
  for (const [power, unit] of ['', ...'KMGTP'].entries())
    for (const text of [`7${unit}`, `007${unit.toLowerCase()}`]) expect(parseVolumeSize(text)).toBe(7 * 1024 ** power);
  expect([...'smhd'].map((unit) => parseDuration(`010${unit}`) / 10_000)).toEqual([1, 60, 3600, 86_400]);
});

it("accepts the dashboard's exact size, but no comma before another unit", () => {
  expect(parseSize('214,748,364,800 bytes')).toBe(200 * 2 ** 30);
  for (const text of ['1,500 GiB', '1,5 bytes']) expect(() => parseSize(text)).toThrow('is not a size');
});

it('parses --limit in each notation that a command has accepted', () => {
  for (const text of ['1000', '01000', '1,000', '1e3', ' 1000']) expect(parseRowLimit(text, 1000)).toBe(1000);
  expect([undefined, 'none', '0'].map((text) => parseRowLimit(text, 9, 0))).toEqual([undefined, undefined, 0]);
  for (const text of ['', '-1', '1.5', '1,5', '10', 'x']) expect(() => parseRowLimit(text, 9, 0)).toThrow('--limit');
  expect(() => parseRowLimit('0', 9)).toThrow('from 1 to 9');
});
