/** The clone of a stored object gets snapshots, so that a block has several sources over a placed base. */
import { randomBytes } from 'node:crypto';
import { expect } from 'vitest';
import { requestObject, serveObjects } from '../../../chaos/process/file-service.ts';
import type { UsageView } from '../../../src/api/volumes/usage.ts';
import { NbdClient } from '../../../src/nbd/client.ts';
import { startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { damageFiles, scrub } from '../support/scrub.ts';

const [KIB, BLOCK] = [1 << 10, 4 << 20];

daemonTest('an aged clone is scrubbed, and frees the space of its snapshots while its image stays', async () => {
  const cluster = await startCluster({ nodes: 1, store: 'file' });
  const service = await serveObjects(cluster, 'box');
  // Both blocks of the image are the same block object.
  const content = Buffer.alloc(2 * BLOCK, randomBytes(BLOCK));
  const upload = { method: 'PUT', body: content, timeoutMs: 60_000 };
  expect(await requestObject(service, 0, 'box/image', upload)).toMatchObject({ status: 201 });
  await cluster.json('volume', 'clone', 'object:/demo/box/image', 'vm');
  const withGuest = async <Result>(work: (client: NbdClient) => Promise<Result>) => {
    const client = await NbdClient.connect(cluster.uri('vm', 'n1'));
    return work(client).finally(() => client.close());
  };
  // Each write leaves only the last 4 KiB of the previous one in use.
  const writes = [128, 124, 120, 116, 112].map((kib) => randomBytes(kib * KIB));
  const api = cluster.admin('n1').request;
  for (const [day, data] of writes.entries()) {
    content.set(data, BLOCK);
    await withGuest((client) => client.write(BLOCK, data, { fua: true }));
    await api('snapshotVolume', { name: 'vm', body: { name: `day${day}` } });
  }

  await cluster.json('volume', 'hash', 'day4');
  const flipEnd = (block: Buffer) => Buffer.concat([block.subarray(0, -1), Buffer.of(block.at(-1)! ^ 1)]);
  await damageFiles(cluster)(writes[1]!.subarray(0, KIB), flipEnd);
  expect((await scrub(cluster)).names).toEqual(['day4', 'vm', 'day0', 'day1', 'day2', 'day3']);
  await damageFiles(cluster)(writes[1]!.subarray(0, KIB), flipEnd);
  expect(await scrub(cluster)).toMatchObject({ ok: true, snapshots: 1 });

  for (const day of writes.keys()) await api('removeVolume', { name: `day${day}`, query: { permanent: true } });
  await withGuest(async (client) => {
    await client.read(0, KIB);
    const exclusiveBytes = async () => {
      await cluster.json('gc', 'run', '--now');
      return (await cluster.json<UsageView[]>('volume', 'du', 'vm'))[0]!.exclusiveBytes;
    };
    await expect.poll(exclusiveBytes, { timeout: 120_000, interval: 2000 }).toBeLessThan(224 * KIB);
    expect(content.equals(await client.read(0, content.length))).toBe(true);
  });
  expect(await cluster.json('volume', 'check', 'vm')).toMatchObject({ ok: true, blocks: 2 });
});
