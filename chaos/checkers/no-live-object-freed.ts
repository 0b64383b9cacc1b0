/**
 * Verifies that everything an existing volume or snapshot refers to exists, at each access and at the end of the run.
 * Does not verify the content.
 */
import { ArchipelagoError } from '../../src/base/index.ts';
import { Violation } from './checker.ts';

const NAME = 'no-live-object-freed';

/** Checks the error of an operation on an existing volume or snapshot. */
export function checkFound(error: ArchipelagoError): void {
  // A map reports a missing page as damage.
  const isPageMissing =
    error.cause instanceof ArchipelagoError &&
    error.cause.code === 'not-found' &&
    error.cause.message.startsWith('page ');
  if (error.code === 'not-found' || isPageMissing)
    throw new Violation(NAME, `referenced data is missing: ${error.message}`);
}

/** Checks that every referenced name is present. */
export function checkNoneMissing(reached: ReadonlySet<string>, present: ReadonlySet<string>): void {
  for (const name of reached) if (!present.has(name)) throw new Violation(NAME, `${name} is missing`);
}
