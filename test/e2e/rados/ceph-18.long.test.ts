/** Runs the store contract and the fence tests with Debian 13's Ceph, librados and compiler. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { requireTools } from '../../support/tools.ts';
import { temporaryDirectory } from '../support/clients.ts';
import { HOST_TOOLS } from '../support/hosts.ts';
import { runBeside } from '../support/processes.ts';

const IN_ROOT = join(import.meta.dirname, '../support/hosts/in-root');
const SCRIPT = `ceph-osd --version
rm -f build/archipelago_rados.node
sh scripts/build-rados.sh
vitest run --project=system-ceph --reporter=default --reporter=json --outputFile=/tmp/report rados/store rados/fence`;

requireTools([...HOST_TOOLS, 'host-variants'])('Ceph 18', () => {
  it('passes the store contract and fences stale owners', { timeout: 20 * 60_000 }, async () => {
    const scratch = temporaryDirectory();
    const { status, stdout, stderr } = await runBeside(IN_ROOT, ['debian-13', scratch, 'sh', '-ec', SCRIPT]);
    expect(status, stdout + stderr).toBe(0);
    expect(stdout).toMatch(/^ceph version 18\./);
    const report = JSON.parse(readFileSync(join(scratch, 'tmp/report'), 'utf8'));
    expect(report.testResults).toHaveLength(2);
    // A suite whose tools are missing is skipped, and would not fail the run.
    expect(report.numPassedTests).toBe(report.numTotalTests);
  });
});
