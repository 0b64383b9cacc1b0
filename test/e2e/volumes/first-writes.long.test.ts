/** Ownership follows the first write of a client, except after a manual migration. */
import { expect } from 'vitest';
import { requireTools } from '../../support/tools.ts';
import { qemuIo } from '../support/clients.ts';
import { type Cluster, startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { eventually, sleep } from '../support/wait.ts';
import { Writer } from '../support/writer.ts';

/** The time after a change of owner during which a volume does not move automatically. */
const STAY_MS = 1000;
/** Waits long enough for any automatic move to have happened. */
const settled = () => sleep(2 * STAY_MS);
const half = 8 << 20;

async function start(): Promise<Cluster> {
  const cluster = await startCluster();
  await cluster.createVolume('disk', '16M', 'n1');
  return cluster;
}

requireTools(['qemu-io'])('the first write of a client', () => {
  daemonTest('moves the volume to its node, but reads and a second concurrent writer do not', async () => {
    const cluster = await start();
    await cluster.setWriters('disk', 'many');
    const sequence = { next: 1 };
    await settled();
    await qemuIo(cluster.uri('disk', 'n3'), 'read -P 0 0 16M', 'flush');
    await settled();
    expect(await cluster.owner('disk'), 'reads move nothing').toBe('n1');

    const first = await Writer.start({
      uri: cluster.uri('disk', 'n2'),
      seed: 1,
      sequence,
      region: { start: 0, end: half },
      requestsPerSecond: 100,
    });
    await eventually("the volume is at the writer's node", async () => (await cluster.owner('disk')) === 'n2');
    const { owner } = await cluster.info('disk');
    await settled();
    const second = await Writer.start({
      uri: cluster.uri('disk', 'n3'),
      seed: 2,
      sequence,
      region: { start: half, end: 2 * half },
    });
    await second.progress(100);
    await settled();
    expect((await cluster.info('disk')).owner, 'two writers move it once').toEqual(owner);

    // After a manual migration, these two writers no longer move the volume.
    const { epoch } = await cluster.migrate('disk', 'n1');
    await Promise.all([first.progress(50), second.progress(50)]);
    await settled();
    expect((await cluster.info('disk')).owner).toEqual({ node: 'n1', epoch });
    const third = await Writer.attach({ uri: cluster.uri('disk', 'n2'), seed: 3 });
    await settled();
    expect(await cluster.owner('disk'), 'attached, and not writing').toBe('n1');
    await qemuIo(cluster.uri('disk', 'n1'), 'read 0 4k');
    await third.stop();

    for (const each of [first, second]) {
      await each.pause();
      expect(each.errors).toEqual([]);
      expect(each.disconnects).toBe(0);
      for (const node of cluster.names) await each.verify(cluster.uri('disk', node));
      await each.stop();
    }
    const anew = await Writer.start({
      uri: cluster.uri('disk', 'n3'),
      seed: 4,
      content: first.content,
      sequence,
      region: { start: 0, end: half },
    });
    await eventually('the volume follows a newly attached writer', async () => (await cluster.owner('disk')) === 'n3');
    await anew.stop();
  });

  daemonTest('moves a volume at most once a second when clients alternate between two nodes', async () => {
    const cluster = await start();
    const before = await cluster.info('disk');
    const startedMs = performance.now();
    const writes: string[] = [];
    while (performance.now() < startedMs + 4 * STAY_MS) {
      const round = writes.length;
      const place = `-P ${(round % 255) + 1} ${round * 4}k 4k`;
      await qemuIo(cluster.uri('disk', round % 2 === 0 ? 'n2' : 'n3'), `write ${place}`, `read ${place}`);
      writes.push(place);
    }
    const moves = Number((await cluster.info('disk')).owner?.epoch) - Number(before.owner?.epoch);
    expect(moves).toBeLessThanOrEqual((performance.now() - startedMs) / STAY_MS + 1);
    expect(moves).toBeGreaterThan(0);
    for (const node of cluster.names)
      await qemuIo(cluster.uri('disk', node), ...writes.map((place) => `read ${place}`));
  });

  daemonTest('neither fails nor moves the volume when the open mode changes between exclusive and shared', async () => {
    const cluster = await start();
    const at = (node: string, ...args: string[]) => cluster.cli(['volume', ...args], { via: node });
    expect((await at('n1', 'open', 'disk')).status).toBe(0);
    const source = await Writer.start({ uri: cluster.uri('disk', 'n1'), seed: 1, queueDepth: 1 });
    await source.progress(20);
    const { owner } = await cluster.info('disk');
    for (let round = 0; round < 3; round++) {
      expect((await at('n1', 'open', 'disk', '--shared')).value).toMatchObject({ mode: 'shared' });
      await source.progress(20);
      // Act like the target of a live migration, which attaches and reads before the guest arrives.
      expect((await at('n2', 'open', 'disk', '--shared')).value).toMatchObject({
        mode: 'shared',
        nodes: ['n1', 'n2'],
      });
      await qemuIo(cluster.uri('disk', 'n2'), 'read 0 64k');
      await source.progress(20);
      expect((await at('n2', 'close', 'disk')).status).toBe(0);
      expect((await at('n1', 'open', 'disk')).value).toMatchObject({ mode: 'exclusive', holder: 'n1' });
      await source.progress(20);
    }
    expect((await cluster.info('disk')).owner).toEqual(owner);
    await source.pause();
    expect(source.errors).toEqual([]);
    expect(source.disconnects).toBe(0);
    await source.verify(cluster.uri('disk', 'n3'));
    await source.stop();
  });
});
