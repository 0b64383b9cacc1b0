/** Conditional requests (RFC 9110, section 13). */
import { describe, expect, it } from 'vitest';
import { type Conditions, evaluateConditions } from '../../../src/objects/core/conditions.ts';

const object = { etag: 'abc', modifiedAtMs: 5_999, deleteAt: 70 };

/** Conditions, their outcome for the object above, and their outcome for a missing object. */
const CASES: readonly [Conditions, string, string][] = [
  [{}, 'met', 'met'],
  [{ match: ['other', 'abc'] }, 'met', 'unmet'],
  [{ match: ['*'] }, 'met', 'unmet'],
  [{ match: ['ab', 'abcd'] }, 'unmet', 'unmet'],
  [{ match: [] }, 'unmet', 'unmet'],
  [{ noneMatch: ['other', 'abc'] }, 'known', 'met'],
  [{ noneMatch: ['*'] }, 'known', 'met'],
  [{ noneMatch: ['other'] }, 'met', 'met'],
  [{ deleteAt: 70 }, 'met', 'unmet'],
  [{ deleteAt: 69 }, 'unmet', 'unmet'],
  [{ deleteAt: 71 }, 'unmet', 'unmet'],
  // HTTP dates have whole seconds, so the object counts as modified at 5,000 ms.
  [{ unmodifiedSinceMs: 5_000 }, 'met', 'met'],
  [{ unmodifiedSinceMs: 6_000 }, 'met', 'met'],
  [{ unmodifiedSinceMs: 4_000 }, 'unmet', 'met'],
  [{ unmodifiedSinceMs: 0 }, 'unmet', 'met'],
  [{ unmodifiedSinceMs: -1_000 }, 'unmet', 'met'],
  [{ modifiedSinceMs: 5_000 }, 'known', 'met'],
  [{ modifiedSinceMs: 6_000 }, 'known', 'met'],
  [{ modifiedSinceMs: 4_000 }, 'met', 'met'],
  // Precedence.
  [{ match: ['abc'], unmodifiedSinceMs: 4_000 }, 'unmet', 'unmet'],
  [{ match: ['abc'], noneMatch: ['abc'] }, 'known', 'unmet'],
  [{ match: ['other'], noneMatch: ['abc'] }, 'unmet', 'unmet'],
  [{ unmodifiedSinceMs: 4_000, noneMatch: ['other'] }, 'unmet', 'met'],
  [{ deleteAt: 69, noneMatch: ['other'] }, 'unmet', 'unmet'],
  [{ noneMatch: ['other'], modifiedSinceMs: 6_000 }, 'met', 'met'],
];

describe('conditions', () => {
  it.each(CASES)('%j are %s for an existing object and %s for a missing one', (conditions, existing, missing) => {
    expect([evaluateConditions(conditions, object), evaluateConditions(conditions, null)]).toEqual([existing, missing]);
  });

  it('on the expiry time are unmet for an object that never expires', () => {
    expect(evaluateConditions({ deleteAt: 70 }, { ...object, deleteAt: null })).toBe('unmet');
  });
});
