import { expect } from 'vitest';
import { type FileService, requestObject, serveObjects } from '../../../chaos/process/file-service.ts';
import { LAUNCHER } from '../../../chaos/process/programs.ts';
import { PREVIOUS_LEVEL, previousLauncher } from '../../../chaos/process/released.ts';
import { LATEST_LEVEL, versionOf } from '../../../src/registry/levels.ts';
import { type Cluster, startCluster } from './cluster.ts';
import { type NodeName, replaceNodes } from './rolling-upgrade.ts';
import { eventually } from './wait.ts';
import { Writer } from './writer.ts';

const MIB = 1 << 20;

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

/** Sends the commands that an owner executes through `via`, for a volume that `owner` owns. */
async function expectCommands(cluster: Cluster, via: string, owner: string): Promise<void> {
  const name = `${via}-to-${owner}`;
  const snapshot = `${name}-snapshot`;
  const { request } = cluster.admin(via);
  const migrate = () => request('migrateVolume', { name, body: { to: owner } });
  await request('createVolume', { body: { name, size: 8 * MIB } });
  await migrate();
  expect(await request('resizeVolume', { name, body: { size: 16 * MIB } })).toMatchObject({ size: 16 * MIB });
  await request('snapshotVolume', { name, body: { name: snapshot } });
  expect(await request('resizeVolume', { name, body: { size: MIB, shrink: true } })).toMatchObject({ size: MIB });
  expect(await request('revertVolume', { name, body: { snapshot } })).toMatchObject({ size: 16 * MIB });
  await migrate();
  for (const each of [name, snapshot]) {
    await request('removeVolume', { name: each });
    await expect(request('volumeInfo', { name: each })).rejects.toMatchObject({ code: 'not-found' });
  }
}

/** `rolled` limits the nodes that change their version under load. The others do so while the cluster is stopped. */
export async function expectUpgradeAndRollback(rolled?: readonly NodeName[]): Promise<void> {
  const previous = await previousLauncher();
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

  const expectMixedCluster = async (replaced: string) => {
    await uploadAndRead();
    await eventually('every node reports its load', async () => {
      const { missing } = await cluster.admin('n1').request('clusterLoad');
      return missing.length === 0;
    });
    if (replaced === 'n3') return;
    await expectCommands(cluster, replaced, 'n3');
    await expectCommands(cluster, 'n3', replaced);
    const { error } = await cluster.cli(['cluster', 'upgrade', '--finish'], { via: 'n1' });
    expect(error, replaced).toMatchObject({
      code: 'conflict',
      message: expect.stringContaining(`"n3" (${versionOf(PREVIOUS_LEVEL)})`),
    });
  };
  await replaceNodes(cluster, LAUNCHER, writer, expectMixedCluster, rolled);
  expect(await cluster.json('cluster', 'upgrade')).toMatchObject({ level: PREVIOUS_LEVEL, latestLevel: LATEST_LEVEL });
  await replaceNodes(cluster, previous, writer, uploadAndRead, rolled);
  writer.expectTheEnd();
  await writer.pause();
  expect([writer.errors, writer.disconnects]).toEqual([[], 0]);
  await cluster.down();

  cluster.launcher = LAUNCHER;
  await cluster.up('--keep-level');
  expect((await cluster.status()).level).toBe(PREVIOUS_LEVEL);
  expect(await cluster.json('cluster', 'upgrade', '--finish')).toMatchObject({ level: LATEST_LEVEL });
  for (const node of cluster.names) await writer.verify(cluster.uri('disk', node));
  await expectObjects();

  await cluster.terminate('n1');
  cluster.launcher = previous;
  await cluster.start('n1');
  await eventually('the previous version logs why it exits', () =>
    cluster.logTails().includes(`has format version ${LATEST_LEVEL}; this program knows up to ${PREVIOUS_LEVEL}`),
  );
}
