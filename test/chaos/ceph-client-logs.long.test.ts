import { mkdtempSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'vitest';
import { countClientOperations, separateClientLogs } from '../../chaos/ceph/client-logs.ts';
import { NAMESPACE_PREFIX, startCeph, stopCeph } from '../../chaos/ceph/cluster.ts';
import { run } from '../../chaos/process/programs.ts';
import { silentLog } from '../../src/base/index.ts';
import { JOURNAL } from '../../src/blocker/rados/binding.ts';
import { RadosClient } from '../../src/blocker/rados/client.ts';
import { storedBytes } from '../../src/blocker/rados/space-meter.ts';
import { systemClock } from '../../src/daemon/clock.ts';
import { CEPH_TOOLS } from '../e2e/support/ceph.ts';
import { daemonTest } from '../e2e/support/daemon-test.ts';
import { atTestEnd } from '../e2e/support/processes.ts';
import { requireTools } from '../support/tools.ts';

requireTools(CEPH_TOOLS)('the message logs of Ceph clients', () => {
  daemonTest('count the operations of a connected process and of a short-lived one', async () => {
    const directory = mkdtempSync(join(tmpdir(), 'ceph-'));
    atTestEnd(() => stopCeph(directory, true));
    const ceph = await startCeph({ directory, osds: 1 });
    const { confFile, mapsPool } = ceph;
    separateClientLogs(confFile);
    const connection = { ...ceph, namespace: `${NAMESPACE_PREFIX}test`, onBlocklisted: () => expect.unreachable() };
    const client = await RadosClient.connect(connection, systemClock, silentLog);
    atTestEnd(() => client.close());
    for (const reads of [25, 3]) {
      const counts = await countClientOperations(confFile, async () => {
        for (let segment = 0; segment < reads; segment++) await storedBytes(client, JOURNAL, 1, segment);
        await run('rados', ['--conf', confFile, '-p', mapsPool, 'create', `object-${reads}`]);
      });
      expect(counts.toSorted((a, b) => a.writes - b.writes)).toEqual([
        { pid: process.pid, reads, writes: 0 },
        { pid: expect.any(Number), reads: 0, writes: 1 },
      ]);
    }
  });
});
