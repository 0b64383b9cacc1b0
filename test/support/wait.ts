import { vi } from 'vitest';

/**
 * Resolves once `expectation` does not throw any more. On a machine that may be busy that can take long; the end is for
 * what hangs.
 */
export function waitFor<Value>(expectation: () => Value | Promise<Value>): Promise<Value> {
  return vi.waitFor(expectation, { timeout: 60_000 });
}
