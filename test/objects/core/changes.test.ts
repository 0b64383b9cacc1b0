/** The usage counters of accounts and containers. */
import { describe, expect, it } from 'vitest';
import { AssertionFailure } from '../../../src/base/index.ts';
import { updateCounts } from '../../../src/objects/core/changes.ts';
import type { ObjectRecord } from '../../../src/objects/core/records.ts';

const sized = (size: number | null) => (size === null ? null : ({ size } as ObjectRecord));
const counters = (objects: number, bytes: number) => ({
  account: { containers: 2, objects: objects + 10, bytes: bytes + 100, headers: { a: '1' }, createdAtMs: 1 },
  container: { objects, bytes, headers: { b: '2' }, createdAtMs: 2, modifiedAtMs: 3 },
});

describe('usage counters', () => {
  it.each([
    ['a new object', null, 3, counters(2, 8)],
    ['a new empty object', null, 0, counters(2, 5)],
    ['an overwrite', 5, 3, counters(1, 3)],
    ['a deletion', 5, null, counters(0, 0)],
  ])('follow %s', (_, before, after, expected) => {
    expect(updateCounts(counters(1, 5), sized(before), sized(after))).toEqual(expected);
  });

  it('never become negative', () => {
    expect(() => updateCounts(counters(0, 5), sized(5), null)).toThrow(AssertionFailure);
    expect(() => updateCounts(counters(1, 4), sized(5), null)).toThrow(AssertionFailure);
  });
});
