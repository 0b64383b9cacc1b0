/** Clones of images share their blocks, however the image was uploaded. Three nodes, on both stores. */
import { randomBytes } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { requireTools } from '../../support/tools.ts';
import { CEPH_TOOLS } from '../support/ceph.ts';
import { compare, qemuIo } from '../support/clients.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { LAUNCHER } from '../support/processes.ts';
import { s3Account } from '../support/s3.ts';
import { type MeasuredCluster, startMeasuredCluster } from '../support/store-bytes.ts';
import { eventually } from '../support/wait.ts';

const MIB = 1 << 20;
const BLOCK_BYTES = 4 * MIB;
const TOOLS = ['swift', 'aws', 'rclone', 's3cmd', 'qemu-img', 'qemu-io'];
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

type Run = Awaited<ReturnType<typeof s3Account>>['run'];

/** Each uploads the file `name`, which has these blocks, to the container `images`. */
type Uploads = Record<string, (run: Run, name: string, blocks: Buffer[], directory: string) => Promise<unknown>>;

const SWIFT_UPLOADS: Uploads = {
  plain: (run, name) => run('swift', 'upload', 'images', name),
  async deduplicated(run, name, blocks, directory) {
    writeFileSync(join(directory, 'reversed'), Buffer.concat(blocks.slice(0, -1).reverse()));
    for (const each of ['reversed', name]) await run('swift', 'upload', 'images', each);
    await run('swift', 'delete', 'images', 'reversed');
  },
  async dlo(run, name) {
    await run('swift', 'upload', '-S', '64M', 'images', name);
    expect(await run('swift', 'stat', 'images', name)).toContain('Manifest: ');
  },
  slo: (run, name) => run('swift', 'upload', '-S', '64M', '--use-slo', 'images', name),
  sync: (run, name) => run(process.execPath, LAUNCHER, 'sync', name, `object:/demo/images/${name}`),
};

const S3_UPLOADS: Uploads = {
  aws: (run, name) => run('aws', 's3', 'cp', '--no-progress', name, 's3://images/'),
  // By default rclone sends up to 200 MiB with one request.
  rclone: (run, name) => run('rclone', 'copy', '--s3-upload-cutoff', '100M', name, 's3:images'),
  s3cmd: (run, name) => run('s3cmd', 'put', name, 's3://images/'),
};

/** The number of parts of 8, 5 and 15 MiB. */
const PARTS: Record<string, number> = { aws: 17, rclone: 27, s3cmd: 9 };
/** Their parts are no multiple of a block, so the first clone copies the image. */
const UNEVEN = ['rclone', 's3cmd'];

async function cloneEachUpload({ cluster, storeBytes }: MeasuredCluster, uploads: Uploads): Promise<void> {
  const { run } = await s3Account(cluster, 'demo');
  const swift = (...args: string[]) => run('swift', ...args);
  const save = (name: string, content: Buffer) => writeFileSync(join(cluster.directory, name), content);
  const bytesOfClone = async (image: string, volume: string) => {
    const before = await storeBytes();
    await cluster.jsonVia('n2', 'volume', 'clone', `object:/demo/images/${image}`, volume);
    const bytes = (await storeBytes()) - before;
    console.log(`${volume}: the store had ${before} bytes, and the clone took ${bytes}`);
    return bytes;
  };
  await swift('post', 'images');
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
    await upload(run, name, blocks, cluster.directory);
    if (name in PARTS) expect(await swift('stat', 'images', name)).toMatch(new RegExp(`ETag: .*-${PARTS[name]}\\b`));
    const isUneven = UNEVEN.includes(name);
    // Each upload has duplicates. Once they are gone, its generation is closed and no longer protects its blocks.
    const uniqueBytes = [...new Set(blocks)].reduce((sum, block) => sum + block.findLastIndex((byte) => byte !== 0), 0);
    await eventually('the duplicates are gone', async () => {
      await cluster.json('gc', 'run', '--now');
      // Two segments that are uploaded concurrently may each keep a copy of a block.
      return isUneven || (await storeBytes()) < uniqueBytes + BLOCK_BYTES + MIB;
    });
    if (isUneven) {
      expect(await bytesOfClone(name, `${name}-first`), name).toBeLessThan(image.length + MIB);
      await matches(`${name}-first`);
      await cluster.json('volume', 'rm', `${name}-first`);
    }
    expect(await bytesOfClone(name, name), name).toBeLessThan(MIB);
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
    for (const [protocol, uploads] of Object.entries({ Swift: SWIFT_UPLOADS, S3: S3_UPLOADS }))
      daemonTest(`from ${protocol} is shared by its clones, which outlive it`, async () =>
        cloneEachUpload(await startMeasuredCluster(store), uploads),
      );
  });
}
