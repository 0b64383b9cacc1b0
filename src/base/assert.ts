/**
 * Assertions that stay enabled in production. A broken invariant is a bug, never an expected failure: no code may catch
 * it and continue, and the process exits (`src/daemon` installs the handler).
 */
export class AssertionFailure extends Error {
  override readonly name = 'AssertionFailure';
}

/** Throws if an invariant does not hold. `message` states the invariant, for a bug report to quote. */
export function assert(condition: unknown, message: string): asserts condition {
  if (!condition) throw new AssertionFailure(message);
}

/** Fails an assertion on a hot path, where the message must not be built each time: `if (!invariant) broken(...)`. */
export function broken(message: string): never {
  throw new AssertionFailure(message);
}

/** Marks a branch that the types make unreachable. */
export function unreachable(value: never, what: string): never {
  throw new AssertionFailure(`unexpected ${what}: ${String(value)}`);
}
