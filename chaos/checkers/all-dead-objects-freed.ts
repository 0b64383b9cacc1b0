/**
 * Verifies that after all volumes are released and two GC cycles have run, the store has no unreferenced object, page
 * or log. Does not verify how soon they are freed.
 */
import { Violation } from './checker.ts';

export function checkNoneDead(
  kind: string,
  reached: ReadonlySet<string | number>,
  present: ReadonlySet<string | number>,
): void {
  for (const name of present) {
    if (!reached.has(name))
      throw new Violation('all-dead-objects-freed', `${kind} ${name} is unreferenced, but was not collected`);
  }
}
