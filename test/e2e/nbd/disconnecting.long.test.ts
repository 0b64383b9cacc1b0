import { expect } from 'vitest';
import { NbdClient } from '../../../src/nbd/client.ts';
import { startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { serveTcp } from '../support/nbd-tcp.ts';

const BLOCKS = 16;
const BLOCK_BYTES = 4096;

interface Client {
  readonly node: string;
  readonly address: string;
}

function writeAll(client: NbdClient, value: number): Promise<unknown> {
  return Promise.all(
    Array.from({ length: BLOCKS }, (_, block) => client.write(block * BLOCK_BYTES, Buffer.alloc(BLOCK_BYTES, value))),
  );
}

async function valuesAt(uri: string): Promise<Set<number>> {
  const client = await NbdClient.connect(uri);
  const content = new Set(await client.read(0, BLOCKS * BLOCK_BYTES));
  await client.close();
  return content;
}

daemonTest('writes queued at a paused node are dropped once their client is disconnected', async () => {
  const cluster = await startCluster();
  await cluster.createVolume('disk', '16M', 'n1');
  await cluster.setWriters('disk', 'many');
  const port = await serveTcp(cluster, 'n3');
  const bystander = await NbdClient.connect(cluster.uri('disk', 'n1'));
  // The first two rounds pause a node that forwards, and the last two pause the owner.
  await writeAll(bystander, 1);
  for (const owner of ['n1', 'n1', 'n3', 'n3']) {
    if (owner === 'n3') await bystander.close();
    const lost = await NbdClient.connect(`nbd://127.0.0.1:${port}/disk`);
    await writeAll(lost, 2);
    await cluster.migrate('disk', owner);
    const { attached } = await cluster.json<{ attached: Client[] }>('volume', 'info', 'disk');
    const address = attached.find(({ node }) => node === 'n3')?.address;
    expect(address).toMatch(/^127\.0\.0\.1:\d+$/);
    expect(attached.map(({ node }) => node)).toEqual(owner === 'n1' ? ['n1', 'n3'] : ['n3']);

    const early = writeAll(lost, 3).catch(() => 'cut off');
    cluster.signal('n3', 'SIGSTOP');
    const late = writeAll(lost, 4).catch(() => 'cut off');
    // A paused node cannot report its clients.
    const sent = await cluster.jsonVia('n2', 'volume', 'disconnect', 'disk', '--client', '127.0.0.1');
    expect(sent).toEqual({ name: 'disk', disconnected: 0, clients: [], unresponsiveNodes: ['n3'] });
    const successor = await NbdClient.connect(cluster.uri('disk', 'n2'));
    await writeAll(successor, 5);
    cluster.signal('n3', 'SIGCONT');
    expect(await late).toBe('cut off');
    await early;
    await cluster.ready('n3');
    for (const node of cluster.names) expect(await valuesAt(cluster.uri('disk', node))).toEqual(new Set([5]));
    await successor.close();
    // The disconnect did not match this client, so it is unaffected.
    if (owner === 'n1') await writeAll(bystander, 1);
  }
  const last = await NbdClient.connect(cluster.uri('disk', 'n2'));
  const { attached } = await cluster.json<{ attached: Client[] }>('volume', 'info', 'disk');
  expect(await cluster.json('volume', 'disconnect', 'disk')).toEqual({
    name: 'disk',
    disconnected: 1,
    clients: attached.map(({ node, address }) => expect.objectContaining({ node, address })),
  });
  await expect(last.read(0, BLOCK_BYTES)).rejects.toThrow();
});
