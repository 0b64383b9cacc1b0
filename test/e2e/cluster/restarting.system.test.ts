/**
 * Restarts of a node that has a front (the NBD connection holder). Connections must survive with their in-flight
 * requests, and disconnected clients must stay disconnected.
 */
import { expect } from 'vitest';
import { NbdClient } from '../../../src/nbd/client.ts';
import { longOnly } from '../../support/long-only.ts';
import { type Cluster, startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { sleep } from '../support/wait.ts';
import { Writer } from '../support/writer.ts';

async function startWithFront(nodes: number): Promise<Cluster> {
  const cluster = await startCluster({ nodes });
  await cluster.terminate('n1');
  await cluster.startFront('n1');
  await cluster.start('n1');
  await cluster.ready('n1');
  return cluster;
}

daemonTest(
  'a writer sees no disconnect or error when its node restarts, is killed or stops while starting',
  async () => {
    const cluster = await startWithFront(1);
    await cluster.createVolume('disk', '32M');
    const writer = await Writer.start({ uri: cluster.uri('disk', 'n1'), seed: 1, zeroes: true });
    await writer.progress(100);
    await cluster.terminate('n1');
    await cluster.start('n1');
    await writer.progress(100);
    await cluster.killControl('n1');
    await cluster.start('n1');
    await writer.progress(100);
    for (const delayMs of [500, 1000]) {
      await cluster.terminate('n1');
      await cluster.start('n1');
      await sleep(delayMs);
    }
    await writer.progress(100);
    await writer.pause();
    expect([writer.errors, writer.disconnects]).toEqual([[], 0]);
    await writer.verify(cluster.uri('disk', 'n1'));
    await writer.stop();
    await cluster.down();
    expect(cluster.killWhatLives(), 'the front ends with `down`').toBe(0);
  },
);

longOnly(daemonTest)('a client disconnected during a restart stays so, and its write is dropped', async () => {
  const cluster = await startWithFront(3);
  await cluster.createVolume('disk', '1M');
  const [gone, stays] = [
    await NbdClient.connect(cluster.uri('disk', 'n1')),
    await NbdClient.connect(cluster.uri('first', 'n1')),
  ];
  await gone.write(0, Buffer.alloc(4096, 1));
  await cluster.terminate('n1');
  const late = gone.write(0, Buffer.alloc(4096, 2)).then(
    () => 'written',
    () => 'refused',
  );
  await cluster.jsonVia('n2', 'volume', 'disconnect', 'disk');
  const other = await NbdClient.connect(cluster.uri('disk', 'n2'));
  await other.write(0, Buffer.alloc(4096, 3));
  await cluster.start('n1');
  expect(await late).toBe('refused');
  await stays.write(0, Buffer.alloc(4096, 4));
  expect(Buffer.from(await other.read(0, 4096)).equals(Buffer.alloc(4096, 3))).toBe(true);
  await Promise.all([other.close(), stays.close()]);
});
