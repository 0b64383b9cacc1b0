/** Verifies that of two changes with the same `If-Match`, exactly one succeeds. */
import { Violation } from './checker.ts';

export function checkOneWinner(name: string, succeeded: readonly boolean[]): void {
  const winners = succeeded.filter((each) => each).length;
  if (winners !== 1)
    throw new Violation(
      'exactly-once',
      `${winners} of ${succeeded.length} changes of ${name} with the same If-Match succeeded`,
    );
}
