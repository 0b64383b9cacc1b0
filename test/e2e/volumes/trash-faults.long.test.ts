/** A volume is moved to the trash while its owner is dead, or isolated and still serving a guest. */
import { expect } from 'vitest';
import { NbdClient } from '../../../src/nbd/client.ts';
import { expectBytes } from '../../contract/store-support.ts';
import { startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { eventually } from '../support/wait.ts';

const WRITE_BYTES = 4096;
const BLOCK_BYTES = 4 << 20;
const dataOf = (block: number) => Buffer.alloc(WRITE_BYTES, 1 + (block % 255));

for (const fault of ['dead', 'isolated']) {
  daemonTest(`a restored volume has every write that its ${fault} owner acknowledged`, async () => {
    const cluster = await startCluster();
    const cli = (...args: string[]) => cluster.jsonVia('n1', ...args);
    await cli('trash', 'retention', '1h');
    await cluster.createVolume('disk', '1G', 'n3');
    const guest = await NbdClient.connect(cluster.uri('disk', 'n3'));
    // Each write creates a block that only the journal names.
    const write = (block: number) => guest.write(block * BLOCK_BYTES, dataOf(block));
    let acknowledged = 0;
    while (acknowledged < 4) await write(acknowledged++);

    if (fault === 'dead') await cluster.kill('n3');
    else cluster.signalControl('n3', 'SIGSTOP');
    await eventually('n3 has lost the volume', () =>
      cluster.info('disk', 'n1').then(
        ({ owner }) => owner === null,
        () => false,
      ),
    );
    while (fault === 'isolated' && acknowledged < 8) await write(acknowledged++);
    await eventually('the volume is removed', () => cli('volume', 'rm', 'disk').then(Boolean, () => false));
    const late = write(acknowledged).then(
      () => 'acknowledged',
      () => 'failed',
    );
    await cli('gc', 'run');
    if (fault === 'dead') await cli('cluster', 'remove', 'n3', '--force');
    await cli('trash', 'restore', 'disk');
    if (fault === 'isolated') cluster.signalControl('n3', 'SIGCONT');
    expect(await late).toBe('failed');

    const reader = await NbdClient.connect(cluster.uri('disk', 'n2'));
    for (let block = 0; block < acknowledged; block++)
      expectBytes(await reader.read(block * BLOCK_BYTES, WRITE_BYTES), dataOf(block));
    await reader.close();
  });
}
