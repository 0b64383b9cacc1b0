/** A shrink that its owner could not finish is finished by the next owner, also by one of the previous version. */
import { globSync, renameSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { LAUNCHER } from '../../../chaos/process/programs.ts';
import { previousLauncher } from '../../../chaos/process/released.ts';
import { requireTools } from '../../support/tools.ts';
import { qemuIo } from '../support/clients.ts';
import { type Cluster, startCluster } from '../support/cluster.ts';
import { eventually } from '../support/wait.ts';

const FULL_BYTES = 16 << 20;
/** Inside the second block. */
const SHRUNK_BYTES = (5 << 20) + 512;

/** Shrinks a volume at n1 while its new last block is missing, kills n1, and puts the block back. */
async function interruptShrink(cluster: Cluster): Promise<void> {
  await cluster.createVolume('disk', String(FULL_BYTES), 'n1');
  await qemuIo(cluster.uri('disk', 'n1'), `write -P 7 0 ${FULL_BYTES}`);
  await cluster.json('volume', 'snapshot', 'disk', 'before');
  // The registry then records no client node.
  await cluster.json('volume', 'disconnect', 'disk');
  await cluster.migrate('disk', 'n1');
  const [block = ''] = globSync(join(cluster.directory, 'store/blocks/*/00000001'));
  const aside = join(cluster.directory, 'block');
  renameSync(block, aside);
  await cluster.json('volume', 'resize', 'disk', '--size', String(SHRUNK_BYTES), '--shrink');
  expect((await cluster.cli(['volume', 'snapshot', 'disk', 'during'])).error?.message).toContain('was shrunk');
  await cluster.kill('n1');
  renameSync(aside, block);
}

async function expectNoOldData(cluster: Cluster): Promise<void> {
  await cluster.jsonVia('n2', 'volume', 'resize', 'disk', '--size', String(FULL_BYTES));
  const reads = [`read -P 7 0 ${SHRUNK_BYTES}`, `read -P 0 ${SHRUNK_BYTES} ${FULL_BYTES - SHRUNK_BYTES}`];
  await qemuIo(cluster.uri('disk', 'n2'), ...reads);
}

requireTools(['qemu-io'])('an interrupted shrink', () => {
  it('finishes without a client', async () => {
    const cluster = await startCluster({ store: 'file' });
    await interruptShrink(cluster);
    await eventually(
      'the next owner has copied the last block',
      () => globSync(join(cluster.directory, 'store/blocks/*/00000001')).length === 2,
    );
    await expectNoOldData(cluster);
  });

  it('is finished by the previous version', async () => {
    const launcher = await previousLauncher();
    const cluster = await startCluster({ store: 'file', launcher });
    await cluster.terminate('n1');
    cluster.launcher = LAUNCHER;
    await cluster.start('n1');
    await cluster.ready('n1');
    await interruptShrink(cluster);
    await qemuIo(cluster.uri('disk', 'n2'), 'read -P 7 0 512');
    await expectNoOldData(cluster);
  });
});
