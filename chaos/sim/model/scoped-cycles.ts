/** Compares the scoped GC cycles of a run with a full scan. */
import { GcCycle } from '../../../src/mapper/index.ts';
import type { Violation } from '../../checkers/checker.ts';
import { checkScopedDeletions } from '../../checkers/scoped-deletions.ts';
import type { Run } from './run.ts';

/** The run whose time is advancing. A second site suspends the first. */
let watched: Run | null = null;

/** A node only logs the error of a cycle, so `check` throws the first violation. */
export function watchScopedCycles(run: Run): { check(): void; stop(): void } {
  const { runScoped } = GcCycle.prototype;
  const outer = watched;
  watched = run;
  let first: Violation | null = null;
  GcCycle.prototype.runScoped = function (...parameters) {
    if (watched !== run) return runScoped.apply(this, parameters);
    checkScopedDeletions(
      this,
      () => [...run.registry.records()],
      (violation) => {
        run.count('checked scoped deletion');
        first ??= violation;
      },
    );
    return runScoped.apply(this, parameters);
  };
  return {
    check() {
      if (first !== null) throw first;
    },
    stop() {
      watched = outer;
      GcCycle.prototype.runScoped = runScoped;
    },
  };
}
