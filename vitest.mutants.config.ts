/** The tests that `npm run mutants` runs for each mutant. */
import { defineConfig } from 'vitest/config';

export default defineConfig({
  test: {
    include: process.env['MUTANT_TESTS']?.split(' ') ?? [],
    // Stryker times each run and reports timeouts separately. A timeout of Vitest on a busy machine
    // would count as a failed assertion.
    testTimeout: 0,
    hookTimeout: 0,
    // Files share a worker and its loaded modules, which is most of the cost of a run.
    isolate: false,
  },
});
