import { expect, it } from 'vitest';
import { parseDuration, parseTimeout } from '../../../../src/gateway/cli/options/durations.ts';

it.each([
  ['90', 90_000],
  ['90s', 90_000],
  ['10m', 600_000],
  ['2h', 7_200_000],
  ['1d', 86_400_000],
])('parses --timeout %s', (text, ms) => {
  expect(parseTimeout(text)).toBe(ms);
});

it.each(['0', '0m', '-1', '0.5', '10ms', 'soon', ''])("refuses --timeout '%s'", (text) => {
  expect(() => parseTimeout(text)).toThrow(
    expect.objectContaining({ code: 'invalid-argument', message: expect.stringContaining('--timeout') }),
  );
});

it('requires a unit in other durations', () => {
  expect(() => parseDuration('90', '--expires')).toThrow("--expires '90' is not a valid duration");
});
