/**
 * `npm run mutants -- FILES [TEST...]`: mutation testing. Makes small mistakes in source files, one at a time, and
 * reports those that no test detects. The tests run again for each mutant, so they must take seconds.
 */
import { existsSync, globSync } from 'node:fs';
import { dirname } from 'node:path';
import { Stryker } from '@stryker-mutator/core';
import { Command } from 'commander';

const program = new Command('npm run mutants --');
program
  .description('Makes small mistakes in source files, one at a time, and shows those that no test detects.')
  .argument('<files>', 'source files, separated by commas; FILE:FIRST-LAST mutates only those lines')
  .argument('[tests...]', 'the tests to run (default: the fast tests in the folder of the same name below test/)')
  .option(
    '--timeout <seconds>',
    'extra time before a test run counts as hung and its mutant as detected; raise it on a busy machine',
    '10',
  )
  .option('--reload', 'load the modules again for each mutant: much slower, but also mutates top-level constants')
  .option('--json <file>', 'also write the result of each mutant to this file')
  .addHelpText(
    'after',
    `
All mutants share one test process. Use --reload for code that keeps state in its modules, such as a cache.

Examples:
  npm run mutants -- src/raft/core/quorum.ts test/raft/core/twins.test.ts
  npm run mutants -- src/objects/index/index-owner.ts:79-105 'test/objects/index/index-owner*.test.ts'`,
  );
program.parse();
const [list, ...tests] = program.args as [string, ...string[]];
const { timeout, reload = false, json } = program.opts<{ timeout: string; reload?: boolean; json?: string }>();
const mutate = list.split(',');
const files = mutate.map((target) => target.replace(/:[\d:]+-[\d:]+$/, ''));
for (const file of files) if (!existsSync(file)) program.error(`${file} does not exist`, { exitCode: 2 });
if (!(Number(timeout) > 0))
  program.error(`--timeout must be a positive number of seconds, not ${timeout}`, { exitCode: 2 });
const patterns =
  tests.length > 0
    ? tests
    : files.map((file) => `${dirname(file).replace(/^src/, 'test')}/**/!(simulator|*.system|*.long).test.ts`);
const testFiles = globSync(patterns);
if (testFiles.length === 0) program.error(`no tests match ${patterns.join(' ')}`, { exitCode: 2 });

process.env['MUTANT_TESTS'] = testFiles.join(' ');
process.env['MUTANT_RELOAD'] = String(reload);
await new Stryker({
  testRunner: 'vitest',
  plugins: ['@stryker-mutator/vitest-runner'],
  mutate,
  // Stryker reads tsconfig.json with a compiler API that TypeScript 7 no longer has.
  tsconfigFile: 'none.json',
  // Vitest checks no types, so Stryker need not rewrite each file to turn the checks off.
  disableTypeChecks: false,
  // A thread cannot set the umask, as each server on a Unix socket does.
  vitest: { configFile: 'vitest.mutants.config.ts', related: false, pool: 'forks' },
  // Most string literals are messages.
  mutator: { excludedMutations: ['StringLiteral'] },
  coverageAnalysis: 'perTest',
  ignoreStatic: !reload,
  concurrency: 1,
  ignorePatterns: ['/build/released', '/dist', '/archipelago-data', '/ceph-data'],
  timeoutMS: Number(timeout) * 1000,
  reporters: ['clear-text', 'progress', ...(json === undefined ? [] : ['json'])],
  ...(json !== undefined && { jsonReporter: { fileName: json } }),
  clearTextReporter: { logTests: false, reportTests: false },
  allowConsoleColors: process.stdout.isTTY === true,
  tempDirName: 'build/mutants',
}).runMutationTest();
