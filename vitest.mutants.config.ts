/** The tests that `npm run mutants` runs for each mutant. */
import { defineConfig } from 'vitest/config';
import { sharedProcess } from './scripts/mutants/shared-process.ts';

const reloads = process.env['MUTANT_RELOAD'] === 'true';

export default defineConfig({
  plugins: reloads ? [] : [sharedProcess],
  test: {
    include: process.env['MUTANT_TESTS']?.split(' ') ?? [],
    // The `longOnly` tests of these files detect mutants too.
    env: { ARCHIPELAGO_TEST_TIER: 'long' },
    setupFiles: ['./test/support/setup.ts', ...(reloads ? [] : ['./scripts/mutants/setup.ts'])],
    // Stryker times each run and reports timeouts separately. A timeout of Vitest on a busy machine
    // would count as a failed assertion.
    testTimeout: 0,
    hookTimeout: 0,
    // Files share a worker and its loaded modules, which is most of the cost of a run.
    isolate: false,
    // Otherwise V8 marks the whole heap after every 64 MiB of new buffers.
    execArgv: ['--external-memory-accounted-in-global-limit', '--initial-old-space-size=300'],
  },
});
