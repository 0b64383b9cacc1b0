import { vi } from 'vitest';

/**
 * Resolves once `expectation` stops throwing. The timeout only detects hangs, because a busy machine can be very slow.
 */
export function waitFor<Value>(expectation: () => Value | Promise<Value>): Promise<Value> {
  return vi.waitFor(expectation, { timeout: 60_000 });
}
