/** The month soak, with seven days and a few disks. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { initializeDatabase, verifyDatabase } from '../../../chaos/process/month/guests/database.ts';
import { planFor } from '../../../chaos/process/month/plan.ts';
import { soak } from '../../../chaos/process/soaks/month.ts';
import { requireTools } from '../../support/tools.ts';
import { CEPH_TOOLS } from '../support/ceph.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { atTestEnd } from '../support/processes.ts';
import { expectCleanSoak } from '../support/soak.ts';

const MINUTES = soak.minutes / 10;
const EXERCISED = [
  ...['prunedSnapshots', 'prunedBackups', 'removedDisks', 'scrubbedBytes', 'restoredTransactions'],
  ...['diskCacheHits', 'refusedKeys', 'restoredFiles', 'greedyUploads', 'greedyRefusals', 'greedyReads'],
  ...['clockJumps', 'drilledDisks', 'promotedDisks', 'promotedTransactions', 'refusedTokens', 'refusedBuckets'],
  ...['switchedDisks', 'switchedTransactions', 'removedLeftovers', 'movedBytes', 'loggedWrites'],
];

requireTools([...CEPH_TOOLS, 'ceph-mgr', 'root', 'nbdfuse', 'nbdcopy', 'faketime', 's3-applications'])(
  'a shortened month',
  () => {
    it('survives an upgrade, a switch, each fault, and the loss of the site', { timeout: 25 * 60_000 }, async () => {
      const { days, disks } = planFor(MINUTES);
      const counts = await expectCleanSoak(soak.run, MINUTES);
      expect(counts).toMatchObject({ days, faults: days, restoredDisks: disks });
      for (const name of EXERCISED) expect(counts[name], name).toBeGreaterThan(0);
    });
  },
);

requireTools(['root', 's3-applications'])('the check of the restored database', () => {
  daemonTest('finds a lost transaction, a partial one, and a damaged page', async () => {
    const directory = mkdtempSync(join(tmpdir(), 'month-'));
    atTestEnd(() => rmSync(directory, { recursive: true }));
    const server = await initializeDatabase(join(directory, 'image'), atTestEnd);
    const verify = (count: number) => verifyDatabase(server, { acknowledged: count, started: count });
    const sql = (text: string) => server.execute(['psql', '--no-align', '--tuples-only', '--command', text]);
    await server.execute(['pgbench', '--transactions=10']);
    expect(await verify(10)).toBe(10);
    await expect(verify(11)).rejects.toThrow('has 10 transactions');
    await sql('UPDATE pgbench_branches SET bbalance = bbalance + 1');
    await expect(verify(10)).rejects.toThrow('balances');
    const index = join(
      server.dataDirectory,
      (await sql("SELECT pg_relation_filepath('pgbench_accounts_pkey')")).trim(),
    );
    await server.execute(['pg_ctl', 'restart', '--log=server.log']);
    await server.execute(['dd', 'if=/dev/zero', `of=${index}`, 'bs=512', 'seek=174', 'count=1', 'conv=notrunc']);
    await expect(verify(10)).rejects.toThrow('invalid page');
  });
});
