/**
 * The main job on three real daemons, with the project's own NBD client and `fetch`, so that it needs no system tool.
 * The steps build on each other.
 */
import { createHash } from 'node:crypto';
import { expect, it } from 'vitest';
import { type FileService, requestObject, serveObjects } from '../../chaos/process/file-service.ts';
import { Prng } from '../../src/base/index.ts';
import { NbdClient } from '../../src/nbd/client.ts';
import { LATEST_LEVEL } from '../../src/registry/index.ts';
import { longOnly } from '../support/long-only.ts';
import { shareCluster } from './support/cluster.ts';
import { eventually } from './support/wait.ts';
import { Writer } from './support/writer.ts';

const MIB = 1 << 20;
const SIZE = 12 * MIB;
const REQUEST_TIMEOUT_MS = 120_000;

const cluster = shareCluster();
const prng = new Prng(1);
/** What each volume and snapshot must contain. */
const model = new Map<string, Buffer>();
const image = randomData(9 * MIB);
let service: FileService;

const sha256 = (bytes: Uint8Array) => createHash('sha256').update(bytes).digest('hex');

function randomData(length: number): Buffer {
  return Buffer.from(Uint32Array.from({ length: length / 4 }, () => prng.below(2 ** 32)).buffer);
}

async function attached<Value>(name: string, node: string, use: (client: NbdClient) => Promise<Value>): Promise<Value> {
  const client = await NbdClient.connect(cluster().uri(name, node));
  try {
    return await use(client);
  } finally {
    await client.close();
  }
}

async function write(name: string, node: string, offset: number, length: number): Promise<void> {
  const data = randomData(length);
  await attached(name, node, (client) => client.write(offset, data));
  model.get(name)!.set(data, offset);
}

async function expectModelAt(...nodes: readonly string[]): Promise<void> {
  for (const node of nodes) {
    for (const [name, expected] of model) {
      const found = await attached(name, node, (client) => client.read(0, client.sizeBytes));
      expect(sha256(found), `${name} at ${node}`).toBe(sha256(expected));
    }
  }
}

/** Runs a command that creates `name` from `source`. */
async function derive(command: 'snapshot' | 'clone', source: string, name: string): Promise<void> {
  await cluster().json('volume', command, source, name);
  model.set(name, Buffer.from(model.get(source)!));
}

async function expectImageAt(node: string): Promise<void> {
  const response = await eventually(`${node} serves objects`, async () => {
    const result = await requestObject(service, cluster().names.indexOf(node), 'images/base.raw', {
      method: 'GET',
      timeoutMs: REQUEST_TIMEOUT_MS,
    });
    return typeof result !== 'string' && result.status !== 503 && result;
  });
  expect([response.status, sha256(response.body)]).toEqual([200, sha256(image)]);
}

/**
 * Runs `fault` while a client at n2 writes to a new volume that n1 owns. The client must see no error and lose no
 * write.
 */
async function underLoad(name: string, fault: () => Promise<void>): Promise<void> {
  await cluster().createVolume(name, '4M');
  const writer = await Writer.start({ uri: cluster().uri(name, 'n2'), seed: 1, zeroes: true, requestsPerSecond: 200 });
  await writer.progress(20);
  await cluster().migrate(name, 'n1');
  await writer.progress(20);
  await fault();
  await writer.progress(50);
  await writer.pause();
  expect([writer.errors, writer.disconnects]).toEqual([[], 0]);
  await writer.verify(cluster().uri(name, 'n3'));
  await writer.stop();
}

it('a new cluster has three nodes and the newest feature level', async () => {
  expect(await cluster().json('cluster', 'status')).toMatchObject({
    quorum: true,
    level: LATEST_LEVEL,
    nodes: [{}, {}, {}],
  });
});

it('every node reads what one node wrote', async () => {
  await cluster().json('volume', 'create', 'disk', '--size', String(SIZE));
  model.set('disk', Buffer.alloc(SIZE));
  await write('disk', 'n1', 3 * MIB, 2 * MIB + 512);
  await expectModelAt('n1', 'n2', 'n3');
});

it('a snapshot stays as it was while its volume and its clone are written', async () => {
  await derive('snapshot', 'disk', 'monday');
  await derive('clone', 'monday', 'copy');
  await write('disk', 'n2', 4 * MIB - 4096, 8192);
  await write('copy', 'n3', 3 * MIB + 512, MIB);
  await expectModelAt('n1', 'n3');
});

it('a volume migrates while a client writes to it', () =>
  underLoad('moving', async () => {
    expect(await cluster().json('volume', 'migrate', 'moving', '--to', 'n3')).toMatchObject({ to: 'n3' });
  }));

it('a volume that has migrated under an idle client can be removed at its former owner', async () => {
  await attached('moving', 'n2', () => cluster().migrate('moving', 'n1'));
  await cluster().migrate('moving', 'n3');
  await eventually('the client has left', async () => (await cluster().info('moving')).clients === 0);
  await cluster().json('volume', 'rm', 'moving');
  await expect(cluster().info('moving')).rejects.toMatchObject({ code: 'not-found' });
});

longOnly(it)('an uploaded image is served by another node and becomes a disk', async () => {
  service = await serveObjects(cluster(), 'images');
  const upload = await requestObject(service, 0, 'images/base.raw', {
    method: 'PUT',
    body: image,
    timeoutMs: REQUEST_TIMEOUT_MS,
  });
  expect(upload).toMatchObject({ status: 201 });
  await expectImageAt('n2');
  await cluster().json('volume', 'clone', 'object:/demo/images/base.raw', 'vm');
  model.set('vm', Buffer.from(image));
  await write('vm', 'n1', MIB, 4096);
  await expectModelAt('n2');
  await expectImageAt('n3');
});

it('no acknowledged write is lost when the owner is killed', async () => {
  await underLoad('failing', () => cluster().kill('n1'));
  expect((await cluster().info('failing', 'n2')).owner?.node).not.toBe('n1');
  await expectModelAt('n2');
});

longOnly(it)('the image is served while that node is down', () => expectImageAt('n3'));

longOnly(it)('all data is there after every node was killed and started again', async () => {
  await cluster().kill('n2', 'n3');
  await cluster().up();
  await expectModelAt('n1');
  await expectImageAt('n1');
});
