/** Clones of images share their blocks, however the image was uploaded. Three nodes, on both stores. */
import { randomBytes } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { requireTools } from '../support/tools.ts';
import { CEPH_TOOLS } from './support/ceph.ts';
import { compare, qemuIo } from './support/clients.ts';
import { daemonTest } from './support/daemon-test.ts';
import { isGatewayUp } from './support/object-clients.ts';
import { LAUNCHER, run } from './support/processes.ts';
import { type MeasuredCluster, startMeasuredCluster } from './support/store-bytes.ts';
import { eventually } from './support/wait.ts';

const MIB = 1 << 20;
const BLOCK_BYTES = 4 * MIB;
const TOOLS = ['swift', 'qemu-img', 'qemu-io'];
/** Whole and partial blocks, also across a segment boundary and in the last block. */
const WRITES = [
  { offset: 4096, length: 4096, byte: 1 },
  { offset: 8 * MIB, length: BLOCK_BYTES, byte: 2 },
  { offset: 12 * MIB + 512, length: MIB, byte: 0 },
  { offset: 64 * MIB - 1024, length: 2048, byte: 3 },
  { offset: 132 * MIB + 512, length: 512, byte: 4 },
];

/** Three segments of 64 MiB, with holes, repeated blocks, blocks that end in zeros, and a short last block. */
function newBlocks(): Buffer[] {
  const repeated = randomBytes(BLOCK_BYTES);
  const blocks = Array.from({ length: 33 }, (_, place) => {
    if (place % 5 === 3) return repeated;
    return place % 3 === 1 && place !== 16
      ? Buffer.alloc(BLOCK_BYTES)
      : randomBytes(BLOCK_BYTES).fill(0, place % 2 === 0 ? MIB : BLOCK_BYTES);
  });
  return [...blocks, randomBytes(MIB + 1536)];
}

async function cloneEachUpload({ cluster, storeBytes }: MeasuredCluster): Promise<void> {
  const { key, authUrl } = await cluster.jsonVia<{ key: string; authUrl: string }>('n1', 'account', 'create', 'demo');
  await eventually('the object gateway is up', () => isGatewayUp(authUrl));
  const options = {
    directory: cluster.directory,
    environment: { ST_AUTH: authUrl, ST_USER: 'demo:admin', ST_KEY: key },
  };
  const swift = (...args: string[]) => run('swift', args, options);
  const save = (name: string, content: Buffer) => writeFileSync(join(cluster.directory, name), content);
  const uploads: Record<string, (name: string, blocks: Buffer[]) => Promise<unknown>> = {
    plain: (name) => swift('upload', 'images', name),
    async deduplicated(name, blocks) {
      save('reversed', Buffer.concat(blocks.slice(0, -1).reverse()));
      for (const each of ['reversed', name]) await swift('upload', 'images', each);
      await swift('delete', 'images', 'reversed');
    },
    async dlo(name) {
      await swift('upload', '-S', '64M', 'images', name);
      expect(await swift('stat', 'images', name)).toContain('Manifest: ');
    },
    slo: (name) => swift('upload', '-S', '64M', '--use-slo', 'images', name),
    sync: (name) => run(process.execPath, [LAUNCHER, 'sync', name, `object:/demo/images/${name}`], options),
  };
  for (const [name, upload] of Object.entries(uploads)) {
    const blocks = newBlocks();
    const image = Buffer.concat(blocks);
    const matches = async (volume: string) => {
      expect(await compare(join(cluster.directory, name), cluster.uri(volume, 'n3')), name).toEqual([
        'Images are identical.',
      ]);
      expect(await cluster.json('volume', 'check', volume), name).toMatchObject({ problems: [] });
    };
    save(name, image);
    await upload(name, blocks);
    // Each upload has duplicates. Once they are gone, its generation is closed and no longer protects its blocks.
    const uniqueBytes = [...new Set(blocks)].reduce((sum, block) => sum + block.findLastIndex((byte) => byte !== 0), 0);
    await eventually('the duplicates are gone', async () => {
      await cluster.json('gc', 'run', '--now');
      // Two segments that are uploaded concurrently may each keep a copy of a block.
      return (await storeBytes()) < uniqueBytes + BLOCK_BYTES + MIB;
    });
    const before = await storeBytes();
    await cluster.jsonVia('n2', 'volume', 'clone', `object:/demo/images/${name}`, name);
    const cloneBytes = (await storeBytes()) - before;
    console.log(`${name}: the store had ${before} bytes, and the clone took ${cloneBytes}`);
    expect(cloneBytes, name).toBeLessThan(MIB);
    await matches(name);

    await qemuIo(
      cluster.uri(name, 'n1'),
      ...WRITES.map(({ offset, length, byte }) => `write -P ${byte} ${offset} ${length}`),
      'flush',
    );
    for (const { offset, length, byte } of WRITES) image.fill(byte, offset, offset + length);
    save(name, image);
    await swift('delete', 'images', name);
    await cluster.json('gc', 'run', '--now');
    await matches(name);

    await cluster.json('volume', 'snapshot', name, `${name}-snapshot`);
    await cluster.json('volume', 'rm', name);
    await cluster.json('gc', 'run', '--now');
    await matches(`${name}-snapshot`);
    await cluster.json('volume', 'rm', `${name}-snapshot`);
  }
  await eventually('the images are gone from the store', async () => {
    await cluster.json('gc', 'run', '--now');
    return (await storeBytes()) < MIB;
  });
}

for (const store of ['file', 'rados'] as const) {
  requireTools(store === 'file' ? TOOLS : [...TOOLS, ...CEPH_TOOLS])(`an uploaded image in a ${store} store`, () => {
    daemonTest('is cloned without copying, and the clone outlives it', async () =>
      cloneEachUpload(await startMeasuredCluster(store)),
    );
  });
}
