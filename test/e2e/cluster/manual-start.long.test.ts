/** A node of a local cluster that is started with `node start`. */
import { expect } from 'vitest';
import { nodePaths } from '../../../src/daemon/layout.ts';
import { runningDaemon } from '../../../src/setup/local/daemons.ts';
import { startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { LAUNCHER, runBeside } from '../support/processes.ts';
import { eventually } from '../support/wait.ts';

daemonTest('`up` starts the other nodes beside it, and `down` stops it too', async () => {
  const cluster = await startCluster({ nodes: 3 });
  await cluster.killAll();
  const paths = nodePaths(cluster.directory, 'n2');
  const manual = runBeside(process.execPath, [LAUNCHER, 'node', 'start', '--config', paths.config]);
  const { pid } = await eventually('n2 runs', () => runningDaemon(paths), 180_000);
  await cluster.up();
  expect(cluster.daemon('n2').pid).toBe(pid);
  await cluster.json('down', '--data', cluster.directory);
  await manual;
});
