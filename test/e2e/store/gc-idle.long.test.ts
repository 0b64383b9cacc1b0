/** An idle node skips its periodic GC scans, and resumes them after a change that the registry does not show. */
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { runToEnd } from '../../../chaos/process/programs.ts';
import { filesBelow } from '../../../chaos/process/store-files.ts';
import type { GcView } from '../../../src/api/admin.ts';
import { NbdClient } from '../../../src/nbd/client.ts';
import { startCluster } from '../support/cluster.ts';
import { reconfigure } from '../support/jobs.ts';
import { eventually } from '../support/wait.ts';

it('skips scans without a health finding, and frees a block that a guest then discards', async () => {
  const cluster = await startCluster({ nodes: 1, store: 'file' });
  await reconfigure(cluster, () => '[gc]\nintervalMs = 1000');
  await cluster.json('volume', 'create', 'disk', '--size', '4M');
  const guest = await NbdClient.connect(cluster.uri('disk', 'n1'));
  await guest.write(0, Buffer.alloc(4096, 1));
  await cluster.json('volume', 'snapshot', 'disk', 'base');
  await cluster.json('volume', 'rm', 'base', '--permanent');
  const isIdle = async () => ((await cluster.json<GcView>('gc', 'status')).skipped?.scans ?? 0) >= 12;
  await eventually('scans are skipped', isIdle, 90_000);
  const status = [cluster.launcher, 'gc', 'status', '--socket', cluster.node('n1').adminSocket];
  const { stdout } = await runToEnd(process.execPath, status);
  expect(stdout).toMatch(/skipped.* \d+ periodic scans.*nothing had changed/s);
  const { findings } = JSON.parse((await cluster.cli(['health'])).stdout);
  expect(JSON.stringify(findings)).not.toMatch(/"(gc|worker)-/);

  const countBlocks = () => filesBelow(join(cluster.directory, 'store/blocks')).length;
  expect(countBlocks()).toBe(1);
  await guest.trim(0, 4 << 20);
  await eventually('the block is freed', () => countBlocks() === 0, 60_000);
  await guest.close();
});
