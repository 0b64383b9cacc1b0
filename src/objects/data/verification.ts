/** Verifies one object at a client's request, as a scrub would, and records its damaged blocks. */

import { isDamageError } from '../damage/healer.ts';
import type { StoredObject } from './stored-object.ts';
import { Verifier, type VerifierOptions } from './verifier.ts';

type VerificationOptions = Omit<VerifierOptions, 'expectStore' | 'bytesPerSecond'>;

/** Returns whether the object is intact. `progress` receives the size of each read, and may throw to end the work. */
export async function verifyObject(
  options: VerificationOptions,
  whole: StoredObject,
  progress: (bytes: number) => void,
): Promise<boolean> {
  const verifier = new Verifier({
    ...options,
    expectStore: async () => undefined,
    bytesPerSecond: Number.POSITIVE_INFINITY,
  });
  const segments = whole.large?.segments() ?? [{ object: whole, start: 0, end: whole.bytes }];
  let isIntact = true;
  try {
    for await (const { object, start, end } of segments) {
      const record = end - start === object.bytes ? object.record : undefined;
      const verdict = record && (await verifier.object(record, 0, progress));
      for (const block of verdict?.blocks ?? []) await options.healer.report(block);
      if (verdict?.problem) isIntact = false;
      else if (verdict?.isUnhashed !== false)
        for await (const chunk of verifier.pace(object.read(start, end))) progress(chunk.byteLength);
    }
  } catch (error) {
    if (!isDamageError(error)) throw error;
    return false;
  }
  return isIntact;
}
