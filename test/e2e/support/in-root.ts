/** Runs test files again, with the Ceph, the librados and the compiler of another Debian release. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { temporaryDirectory } from './clients.ts';
import { SCRIPTS } from './host.ts';
import { runBeside } from './processes.ts';

/** `vitest` is the command that selects the files. Resolves to the version of Ceph, and the tests that ran. */
export async function testInRoot(variant: string, vitest: string) {
  const scratch = temporaryDirectory();
  const script = `ceph-osd --version
    rm -f build/archipelago_rados.node
    sh scripts/build-rados.sh
    ${vitest} --reporter=verbose --reporter=json --outputFile=/tmp/report`;
  const { status, stdout, stderr } = await runBeside(join(SCRIPTS, 'in-root'), [variant, scratch, 'sh', '-ec', script]);
  expect(status, stdout + stderr).toBe(0);
  const report = JSON.parse(readFileSync(join(scratch, 'tmp/report'), 'utf8'));
  // A suite whose tools are missing is skipped, and would not fail the run.
  expect(report.numPassedTests).toBe(report.numTotalTests);
  const files: { assertionResults: { fullName: string }[] }[] = report.testResults;
  return {
    stdout,
    version: stdout.split(' ')[2]!,
    tests: files.flatMap(({ assertionResults }) => assertionResults.map(({ fullName }) => fullName)),
  };
}
