/** A volume is reverted to its snapshot while its owner, which has a client attached, is paused. */
import { expect } from 'vitest';
import { NbdClient } from '../../../src/nbd/client.ts';
import { requireTools } from '../../support/tools.ts';
import { qemuIo } from '../support/clients.ts';
import { startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';

const BLOCK = Buffer.alloc(64 * 1024, 9);

requireTools(['qemu-io'])('a reverted volume', () => {
  daemonTest('contains none of the writes that a paused owner still holds', async () => {
    const cluster = await startCluster({ nodes: 3 });
    await cluster.createVolume('disk', '16M', 'n2');
    await qemuIo(cluster.uri('disk', 'n2'), 'write -P 1 0 1M', 'flush');
    await cluster.json('volume', 'snapshot', 'disk', 'disk@1');
    const client = await NbdClient.connect(cluster.uri('disk', 'n2'));
    await client.write(0, BLOCK);

    cluster.signal('n2', 'SIGSTOP');
    // The paused node has not read this request yet.
    const late = client.write(BLOCK.length, BLOCK).then(
      () => 'done',
      () => 'refused',
    );
    const refused = await cluster.cli(['volume', 'revert', 'disk', 'disk@1'], { via: 'n1' });
    expect(refused.error).toMatchObject({ code: 'in-use' });
    await cluster.jsonVia('n1', 'volume', 'disconnect', 'disk');
    await cluster.jsonVia('n1', 'volume', 'revert', 'disk', 'disk@1');
    await qemuIo(cluster.uri('disk', 'n3'), 'read -P 1 0 1M', 'write -P 3 512k 64k');
    cluster.signal('n2', 'SIGCONT');
    expect(await late).toBe('refused');
    await client.close();
    for (const node of cluster.names)
      await qemuIo(cluster.uri('disk', node), 'read -P 1 0 512k', 'read -P 3 512k 64k', 'read -P 1 576k 448k');
  });
});
