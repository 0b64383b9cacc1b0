/** Metadata and its limits, which are Swift's defaults. */
import { describe, expect, it } from 'vitest';
import { mergeHeaders, swiftHeadersProblem } from '../../../src/objects/core/headers.ts';

describe('merging metadata', () => {
  it('adds and replaces items, and removes those with an empty value', () => {
    const before = { kept: '1', replaced: '2', removed: '3' };
    expect(mergeHeaders(before, { replaced: '4', removed: '', added: '0', absent: '' })).toEqual({
      kept: '1',
      replaced: '4',
      added: '0',
    });
  });
});

describe.each(['account', 'container', 'object'])('the metadata limits of an %s', (kind) => {
  const item = (name: string, value = 'v') => ({ [`x-${kind}-meta-${name}`]: value });
  /** Items with names of two bytes. */
  const items = (count: number, value: string) =>
    Object.assign({}, ...Array.from({ length: count }, (_, at) => item(String(at).padStart(2, '0'), value))) as Record<
      string,
      string
    >;

  it.each([
    ['an empty name', item('n'), item(''), /name/],
    ['a name above 128 bytes', item('n'.repeat(128)), item('n'.repeat(129)), /128/],
    ['a value above 256 bytes', item('n', 'v'.repeat(256)), item('n', 'v'.repeat(257)), /256/],
    ['more than 90 items', items(90, 'v'), items(91, 'v'), /90/],
    [
      'more than 4,096 bytes',
      items(16, 'v'.repeat(254)),
      { ...items(16, 'v'.repeat(254)), ...item('00', 'v'.repeat(255)) },
      /4096/,
    ],
  ])('refuse %s', (_, allowed, refused, message) => {
    expect(swiftHeadersProblem(allowed)).toBeNull();
    expect(swiftHeadersProblem({ 'content-encoding': 'gzip', ...refused })).toMatch(message);
  });

  it('do not count other headers', () => {
    expect(
      swiftHeadersProblem({ ...items(90, 'v'), 'content-encoding': 'gzip', [`not-x-${kind}-meta-a`]: 'v' }),
    ).toBeNull();
  });
});
