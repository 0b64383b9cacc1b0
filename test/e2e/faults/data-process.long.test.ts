/** A data process is killed under load. Its control process must replace it, and no acknowledged write may be lost. */
import { expect } from 'vitest';
import { startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { eventually, sleep } from '../support/wait.ts';
import { Writer } from '../support/writer.ts';

const KILLS = 3;

daemonTest('an owner crash only pauses a writer at another node, and does not affect other volumes', async () => {
  const cluster = await startCluster();
  await cluster.createVolume('struck', '32M', 'n1');
  await cluster.createVolume('spared', '32M', 'n2');
  const struck = await Writer.start({ uri: cluster.uri('struck', 'n3'), seed: 1, zeroes: true });
  const spared = await Writer.start({ uri: cluster.uri('spared', 'n2'), seed: 2, requestsPerSecond: 100 });
  // The first write moves ownership to the writer's node.
  await struck.progress(20);
  await cluster.migrate('struck', 'n1');
  const { owner: spareOwner } = await cluster.info('spared');
  for (let kill = 0; kill < KILLS; kill++) {
    await Promise.all([struck.progress(150), spared.progress(50)]);
    const owner = (await cluster.owner('struck')) as string;
    if (owner === 'n3') {
      // The failover moved the volume to the writer's node. Move it away again.
      await cluster.migrate('struck', 'n1');
      continue;
    }
    const pid = await cluster.killData(owner);
    await Promise.all([struck.progress(50), spared.progress(50)]);
    await eventually('the data process is replaced', () => {
      const now = cluster.dataPid(owner);
      return now !== null && now !== pid;
    });
    // The owner of the other volume has kept its lease throughout.
    expect((await cluster.info('spared')).owner).toEqual(spareOwner);
  }
  for (const writer of [struck, spared]) {
    await writer.pause();
    expect(writer.errors).toEqual([]);
    expect(writer.disconnects).toBe(0);
  }
  // The volume fails over before the new process accepts clients.
  await eventually('every node serves', async () => (await cluster.status()).nodes.every(({ lease }) => lease));
  for (const node of cluster.names) {
    await struck.verify(cluster.uri('struck', node));
    await spared.verify(cluster.uri('spared', node));
  }
  await Promise.all([struck.stop(), spared.stop()]);
});

daemonTest('a writer at the killed process reconnects and finds all acknowledged writes', async () => {
  const cluster = await startCluster();
  await cluster.json('volume', 'create', 'disk', '--size', '32M', '--block-size', '256K');
  await cluster.migrate('disk', 'n1');
  const writer = await Writer.start({ uri: cluster.uri('disk', 'n1'), seed: 3, zeroes: true });
  for (let kill = 1; kill <= KILLS; kill++) {
    await writer.progress(150);
    await cluster.killData('n1');
    await eventually('the writer has noticed', () => writer.disconnects >= kill);
    await writer.progress(20);
  }
  await writer.pause();
  expect(writer.errors).toEqual([]);
  expect(writer.disconnects).toBe(KILLS);
  for (const node of cluster.names) await writer.verify(cluster.uri('disk', node));
  await writer.stop();
});

daemonTest('a writer at a killed forwarding process reconnects, and no stale write is applied', async () => {
  const cluster = await startCluster();
  await cluster.createVolume('disk', '32M', 'n2');
  await cluster.setWriters('disk', 'many');
  const [half, sequence] = [16 << 20, { next: 1 }];
  // A client that writes at the owner keeps the volume there, however often the other client reconnects.
  const localWriter = await Writer.start({
    uri: cluster.uri('disk', 'n2'),
    seed: 5,
    sequence,
    region: { start: half, end: 2 * half },
    requestsPerSecond: 20,
  });
  await localWriter.progress(5);
  const region = { start: 0, end: half };
  const writer = await Writer.start({
    uri: cluster.uri('disk', 'n1'),
    seed: 4,
    sequence,
    region,
    queueDepth: 12,
    requestsPerSecond: 400,
  });
  for (let kill = 1; kill <= KILLS; kill++) {
    await writer.progress(150);
    await cluster.killData('n1');
    await eventually('the writer has noticed', () => writer.disconnects >= kill);
    await writer.progress(20);
  }
  // Give requests that were in flight to the owner at the time of the kill a chance to arrive.
  await sleep(500);
  await Promise.all([writer.pause(), localWriter.pause()]);
  for (const each of [writer, localWriter]) expect(each.errors).toEqual([]);
  expect(localWriter.disconnects).toBe(0);
  expect(await cluster.owner('disk')).toBe('n2');
  for (const node of cluster.names)
    for (const each of [writer, localWriter]) await each.verify(cluster.uri('disk', node));
  await Promise.all([writer.stop(), localWriter.stop()]);
});
