/** The commands and routes for group snapshots and I/O limits, on one real cluster. */
import { expect } from 'vitest';
import type { VolumeView } from '../../../src/api/admin.ts';
import { shareCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { attach } from '../support/volume-pages.ts';

const cluster = shareCluster();
const admin = () => cluster().admin('n1');
const group = (suffix: string, volumes: string[], ifMissing = false) =>
  admin().request('snapshotGroup', { query: { ifMissing }, body: { suffix, volumes } });
const snapshot = (name: string, suffix: string) =>
  admin().request('snapshotVolume', { name, body: { name: `${name}@${suffix}` } });
const refused = (request: Promise<unknown>, code: string) => expect(request).rejects.toMatchObject({ code });
const eventLog = async () => JSON.stringify(await admin().request('listEvents'));

daemonTest('a group has all its snapshots or none, and a retry returns only a real group', async () => {
  const { id } = await cluster().createVolume('a', '4M', 'n2');
  await cluster().createVolume('b', '4M', 'n3');
  await cluster().createVolume('idle', '4M');
  const taken = await cluster().json<VolumeView[]>('volume', 'snapshot-group', 's', 'b', `id:${id}`, 'idle');
  expect(taken.map(({ name }) => name)).toEqual(['b@s', 'a@s', 'idle@s']);
  expect(await group('s', ['b', 'a', 'idle'], true)).toEqual(taken);
  expect(await eventLog()).toContain('Group snapshot b@s was taken, together with 2 others');
  await refused(group('s', ['a', 'b']), 'exists');

  await snapshot('b', 'plain');
  await refused(group('plain', ['a', 'b'], true), 'exists');
  await snapshot('a', 'plain');
  await refused(group('plain', ['a', 'b'], true), 'exists');
  for (const name of ['a', 'b']) await group('apart', [name]);
  await refused(group('apart', ['a', 'b'], true), 'exists');

  await refused(group('bad', ['a', 'missing']), 'not-found');
  await refused(group('bad', ['a', 'b@s']), 'read-only');
  await refused(group('bad', ['a', `id:${id}`]), 'invalid-argument');
  await refused(group('bad'.padEnd(252, 'x'), ['a', 'idle']), 'invalid-argument');
  expect(await admin().request('listVolumes', { query: { search: '@bad' } })).toEqual([]);
});

daemonTest('the largest group works with one remote owner', async () => {
  const names = Array.from({ length: 32 }, (_, place) => `disk-${place}-`.padEnd(250, '"'));
  for (const name of names) await cluster().createVolume(name, '4M', 'n2');
  expect(await group('s', names)).toHaveLength(32);
  await refused(group('t', [...names, 'one-more']), 'invalid-argument');
});

daemonTest('limits are changed one by one, survive a revert and the trash, and are not inherited', async () => {
  const name = 'limited';
  await cluster().createVolume(name, '4M');
  const limit = async (body: object, target = name) =>
    (await admin().request('limitVolume', { name: target, body })).limits;
  await refused(limit({ burstSeconds: 5 }), 'invalid-argument');
  for (const body of [{ iops: -1 }, { iops: 1.5 }, { bandwidth: 100 }]) await refused(limit(body), 'invalid-argument');
  await cluster().json('volume', 'limit', name, '--iops', '500', '--bandwidth', '20M', '--burst', '1m');
  expect(await eventLog()).toContain('The I/O limits of limited were set to 500 IOPS, 20M/s, burst 60s');
  expect(await snapshot(name, 's')).not.toHaveProperty('limits');
  await refused(limit({ iops: 1 }, 'limited@s'), 'read-only');
  const clone = await admin().request('cloneSnapshot', { name: 'limited@s', body: { name: 'clone' } });
  expect(clone).not.toHaveProperty('limits');
  await admin().request('revertVolume', { name, body: { snapshot: 'limited@s' } });
  await cluster().json('trash', 'retention', '1h');
  const { id } = (await admin().request('removeVolume', { name }))!;
  await refused(group('t', [`id:${id}`]), 'not-found');
  await admin().request('restoreFromTrash', { name });
  expect(await limit({ iops: 0 })).toEqual({ iops: 0, bandwidth: 20 << 20, burstSeconds: 60 });
  expect(await limit({ bandwidth: 0 })).toBeUndefined();
});

daemonTest('a group snapshot, a migration and a clean stop do not wait for a throttled write', async () => {
  await cluster().createVolume('slow', '8M', 'n3');
  await admin().request('limitVolume', { name: 'slow', body: { bandwidth: 4096 } });
  await cluster().info('slow', 'n3');
  const client = await attach(cluster(), 'slow', 'n3');
  // The limit allows this write after 13 minutes. The flush shows that the node has received it.
  const writing = client.write(0, new Uint8Array(3 << 20).fill(7));
  await client.flush();
  await group('s', ['slow']);
  await cluster().migrate('slow', 'n2');
  await Promise.all([cluster().terminate('n3'), writing]);
  const firstByte = async (name: string) => (await (await attach(cluster(), name, 'n2')).read(0, 512))[0];
  expect([await firstByte('slow@s'), await firstByte('slow')]).toEqual([0, 7]);
});
