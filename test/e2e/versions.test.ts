/**
 * The previous version and this one in one cluster: a rolling upgrade, a rollback, and the end of the upgrade, under
 * clients of a volume and of objects.
 */
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { type FileService, requestObject, serveObjects } from '../../chaos/process/file-service.ts';
import { LAUNCHER } from '../../chaos/process/programs.ts';
import { earlierVersion } from '../support/released.ts';
import { startCluster } from './support/cluster.ts';
import { replaceNodes } from './support/rolling-upgrade.ts';
import { eventually } from './support/wait.ts';
import { Writer } from './support/writer.ts';

const PREVIOUS_LEVEL = 3;
const LEVEL = 4;

/** Repeats a request while the object gateway or the owner of the index restarts. */
function request(service: FileService, node: number, method: string, name: string, body?: Buffer) {
  return eventually(`node ${node + 1} responds to ${method} ${name}`, async () => {
    const response = await requestObject(service, node, `docs/${name}`, {
      method,
      ...(body && { body }),
      timeoutMs: 60_000,
    });
    return typeof response !== 'string' && response.status !== 503 && response;
  });
}

it('nodes of 0.3.0 interoperate with this version, and can roll back until the upgrade is finished', async () => {
  const previous = join(await earlierVersion(PREVIOUS_LEVEL), 'bin/archipelago.js');
  const cluster = await startCluster({ launcher: previous });
  expect((await cluster.status()).level).toBe(PREVIOUS_LEVEL);
  await cluster.createVolume('disk', '32M', 'n1');
  const service = await serveObjects(cluster, 'docs');
  const objects: string[] = [];
  const expectObjects = async () => {
    for (const node of cluster.names.keys()) {
      for (const name of objects)
        expect(String((await request(service, node, 'GET', name)).body)).toBe(`content of ${name}`);
    }
  };
  const uploadAndRead = async () => {
    for (const node of cluster.names.keys()) {
      const name = `object-${objects.length}`;
      expect((await request(service, node, 'PUT', name, Buffer.from(`content of ${name}`))).status).toBe(201);
      objects.push(name);
    }
    await expectObjects();
  };
  const writer = await Writer.start({ uri: cluster.uri('disk', 'n2'), seed: 23, zeroes: true });
  await writer.progress(50);

  await replaceNodes(cluster, LAUNCHER, writer, async (replaced) => {
    await uploadAndRead();
    const older = cluster.names.filter((node) => node > replaced);
    await eventually('the load of exactly the older nodes is missing', async () => {
      const { missing } = await cluster.admin('n1').request('clusterLoad');
      return String(missing) === String(older);
    });
    if (replaced === 'n3') return;
    const { error } = await cluster.cli(['cluster', 'upgrade', '--finish'], { via: 'n1' });
    expect(error, replaced).toMatchObject({ code: 'conflict', message: expect.stringContaining('"n3" (0.3.0)') });
  });
  expect(await cluster.json('cluster', 'upgrade')).toMatchObject({ level: PREVIOUS_LEVEL, latestLevel: LEVEL });
  await replaceNodes(cluster, previous, writer, uploadAndRead);
  writer.expectTheEnd();
  await writer.pause();
  expect([writer.errors, writer.disconnects]).toEqual([[], 0]);
  await cluster.down();

  cluster.launcher = LAUNCHER;
  await cluster.up('--keep-level');
  expect((await cluster.status()).level).toBe(PREVIOUS_LEVEL);
  expect(await cluster.json('cluster', 'upgrade', '--finish')).toEqual({ level: LEVEL });
  for (const node of cluster.names) await writer.verify(cluster.uri('disk', node));
  await expectObjects();

  await cluster.terminate('n1');
  cluster.launcher = previous;
  await cluster.start('n1');
  await eventually('the previous version logs why it exits', () =>
    cluster.logTails().includes(`has format version ${LEVEL}; this program knows up to ${PREVIOUS_LEVEL}`),
  );
});
