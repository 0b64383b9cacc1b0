/** Lets `toEqual` recognize equal buffers with one comparison, where Vitest would iterate over their bytes. */
import { expect } from 'vitest';

function equalBytes(a: unknown, b: unknown): true | undefined {
  const comparable = a instanceof Uint8Array && b instanceof Uint8Array && a.constructor === b.constructor;
  // Vitest decides every other case.
  return comparable && Buffer.compare(a, b) === 0 ? true : undefined;
}

expect.addEqualityTesters([equalBytes]);
