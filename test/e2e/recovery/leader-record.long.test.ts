/** A recovery does not depend on the leader record, and a leader of the new incarnation replaces it. */
import { join } from 'node:path';
import { expect } from 'vitest';
import { silentLog } from '../../../src/base/index.ts';
import { STATUS_RECORD_BYTES } from '../../../src/blocker/index.ts';
import { readLeaderRecord } from '../../../src/cluster/status-records/leader-record.ts';
import { loadConfig } from '../../../src/daemon/config.ts';
import { openStore } from '../../../src/daemon/open-store.ts';
import { startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { atTestEnd } from '../support/processes.ts';
import { eventually } from '../support/wait.ts';

daemonTest('a cluster recovers with a damaged leader record, and then with a stale one', async () => {
  const cluster = await startCluster({ nodes: 1, store: 'file' });
  await cluster.createVolume('disk', '1M');
  const configOf = (node: string) => join(cluster.directory, node, 'node.toml');
  const store = await openStore(loadConfig(configOf('n1')), true, silentLog);
  atTestEnd(() => store.close());
  // Only a node that has joined writes the record.
  const { token } = await cluster.json<{ token: string }>('cluster', 'invite');
  await cluster.json('cluster', 'join', token, '--name', 'n2');
  await cluster.up();
  await cluster.killAll();
  await store.writeStatusRecord('_leader', Buffer.alloc(STATUS_RECORD_BYTES, 'damaged'));
  await expect(readLeaderRecord(store)).rejects.toMatchObject({ code: 'corrupt' });

  for (const incarnation of [1, 2]) {
    await cluster.json('node', 'recover', '--config', configOf('n2'), '--i-accept-loss');
    await cluster.start('n2');
    await cluster.ready('n2');
    await eventually('n2 has replaced the record', async () => {
      // The read fails while the record is still damaged.
      const record = await readLeaderRecord(store).catch(() => null);
      return record?.name === 'n2' && record.incarnation === incarnation;
    });
    expect(await cluster.info('disk', 'n2')).toMatchObject({ name: 'disk' });
    await cluster.kill('n2');
  }
});
