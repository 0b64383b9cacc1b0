/** Volumes that move between nodes while clients write to them. */
import { expect } from 'vitest';
import { requireTools } from '../../support/tools.ts';
import { type Cluster, startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { type FioResult, fioVerify } from '../support/fio.ts';
import { eventually } from '../support/wait.ts';
import { Writer } from '../support/writer.ts';

/** Migrates a volume through `nodes`, to each at least once, until fio finishes. Returns fio's result. */
async function migrateUnderFio(cluster: Cluster, attachedTo: string, nodes: readonly string[]): Promise<FioResult> {
  let writing = true;
  const fio = fioVerify({ uri: cluster.uri('disk', attachedTo), seconds: 15, rate: 150 }).finally(() => {
    writing = false;
  });
  await eventually('fio writes, and its node owns the volume', async () => {
    const { allocatedBytes, owner } = await cluster.info('disk');
    return allocatedBytes > 0 && owner?.node === attachedTo;
  });
  const epochs: number[] = [];
  while (writing || epochs.length < nodes.length) {
    const to = nodes[epochs.length % nodes.length] as string;
    const moved = await cluster.migrate('disk', to);
    expect(moved.to).toBe(to);
    expect(await cluster.owner('disk')).toBe(to);
    epochs.push(Number(moved.epoch));
  }
  expect(epochs, 'each migration was one change of owner').toEqual(
    epochs.map((_, count) => (epochs[0] as number) + count),
  );
  return fio;
}

requireTools(['fio'])('migration under fio', () => {
  daemonTest('fio verifies clean, attached to the first owner', async () => {
    const cluster = await startCluster();
    await cluster.createVolume('disk', '64M', 'n1');
    const fio = await migrateUnderFio(cluster, 'n1', ['n2', 'n3', 'n1']);
    expect(fio.stderr).toBe('');
    expect(fio.status).toBe(0);
  });

  daemonTest('fio verifies clean, attached to a node that no longer owns the volume', async () => {
    const cluster = await startCluster();
    await cluster.createVolume('disk', '64M', 'n1');
    const fio = await migrateUnderFio(cluster, 'n3', ['n2', 'n1']);
    expect(fio.stderr).toBe('');
    expect(fio.status).toBe(0);
  });
});

daemonTest('a new volume migrates to a node that has not applied its creation yet', async () => {
  const cluster = await startCluster();
  for (let round = 0; round < 5; round++) {
    let moves = 0;
    const { leader } = await cluster.status();
    const behind = cluster.names.findLast((name) => name !== leader) as string;
    const via = cluster.names.find((name) => name !== behind) as string;
    cluster.signalControl(behind, 'SIGSTOP');
    await cluster.jsonVia(via, 'volume', 'create', `disk${round}`, '--size', '1M');
    const move = () => cluster.cli(['volume', 'migrate', `disk${round}`, '--to', behind], { via });
    const moved = move();
    await cluster.jsonVia(via, 'volume', 'create', `next${round}`, '--size', '1M');
    cluster.signalControl(behind, 'SIGCONT');
    // On a busy machine the paused node's lease may have expired, or its connection may close during the request.
    const { value } = await eventually(`disk${round} is at ${behind}`, async () => {
      const ended = await (moves++ === 0 ? moved : move());
      expect(ended.error?.code, ended.stderr).toBeOneOf([undefined, 'unavailable', 'timeout']);
      return ended.status === 0 && ended;
    });
    expect(value).toMatchObject({ to: behind });
  }
});

daemonTest('writers at all three nodes see every migration as a pause', async () => {
  const cluster = await startCluster();
  const third = 8 << 20;
  const sequence = { next: 1 };
  await cluster.json('volume', 'create', 'disk', '--size', String(3 * third), '--block-size', '256K');
  await cluster.setWriters('disk', 'many');
  await cluster.migrate('disk', 'n1');
  const writers = await Promise.all(
    cluster.names.map((node, place) => {
      const region = { start: place * third, end: (place + 1) * third };
      return Writer.start({
        uri: cluster.uri('disk', node),
        seed: place + 1,
        sequence,
        region,
        requestsPerSecond: 80,
        zeroes: true,
      });
    }),
  );
  for (const to of ['n2', 'n3', 'n1', 'n3', 'n2', 'n1']) {
    for (const writer of writers) await writer.progress(30);
    await cluster.migrate('disk', to);
  }
  for (const writer of writers) await writer.progress(30);
  for (const writer of writers) await writer.pause();
  for (const writer of writers) {
    expect(writer.errors).toEqual([]);
    expect(writer.disconnects).toBe(0);
    for (const node of cluster.names) await writer.verify(cluster.uri('disk', node));
    await writer.stop();
  }
});
