/** Commands and clients at real daemons that stall, and resume after the cluster has moved on. */
import { expect } from 'vitest';
import { NbdClient } from '../../../src/nbd/client.ts';
import { startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { eventually } from '../support/wait.ts';

const MIB = 1 << 20;

daemonTest('an isolated node keeps its guests safe, and executes no abandoned command when it resumes', async () => {
  const cluster = await startCluster();
  await cluster.json('cluster', 'transfer-leader', 'n2');
  const [n1, n2] = [cluster.admin('n1'), cluster.admin('n2')];
  const moveTo = (name: string, to: string) => n2.request('migrateVolume', { name, body: { to } });
  const revert = (name: string) => n2.request('revertVolume', { name, body: { snapshot: `${name}@0` } });
  for (const name of ['owned', 'forwarded', 'unused', 'shrunk']) {
    await n2.request('createVolume', { body: { name, size: 8 * MIB } });
    await n2.request('snapshotVolume', { name, body: { name: `${name}@0` } });
  }
  await moveTo('forwarded', 'n3');
  for (const name of ['owned', 'forwarded']) await NbdClient.connect(cluster.uri(name, 'n1'));
  await moveTo('shrunk', 'n1');

  cluster.signalControl('n1', 'SIGSTOP');
  const operator = new AbortController();
  const { signal } = operator;
  const abandoned = Promise.allSettled([
    n2.request('resizeVolume', { name: 'shrunk', body: { size: MIB, shrink: true, force: true } }, { signal }),
    n1.request('removeVolume', { name: 'unused' }, { signal }),
  ]);
  await eventually('n1 has expired', async () => (await n2.request('volumeInfo', { name: 'owned' })).owner === null);
  operator.abort();
  await abandoned;

  // The new owners have no session with n1.
  await Promise.all(
    ['owned', 'forwarded'].map(async (name) => {
      await moveTo(name, 'n2');
      await expect(revert(name)).rejects.toMatchObject({ code: 'in-use', message: expect.stringContaining('node n1') });
    }),
  );
  await Promise.all([revert('unused'), n2.request('disconnectClients', { name: 'owned' }).then(() => revert('owned'))]);

  cluster.signalControl('n1', 'SIGCONT');
  await cluster.ready();
  // These requests follow the abandoned ones.
  for (const name of ['shrunk', 'unused']) {
    await moveTo(name, 'n1');
    expect(await n1.request('snapshotVolume', { name, body: { name: `${name}@1` } })).toMatchObject({ size: 8 * MIB });
  }

  // The guest of a restarted node gets time to reconnect.
  await n1.request('openVolume', { name: 'unused', body: { shared: true, sticky: true } });
  await NbdClient.connect(cluster.uri('unused', 'n1'));
  await moveTo('shrunk', 'n2');
  await cluster.kill('n1');
  await cluster.start('n1');
  await cluster.ready();
  const reverting = revert('forwarded').catch((error) => error);
  await revert('owned');
  await expect(revert('unused')).rejects.toMatchObject({ code: 'in-use', hint: expect.stringContaining('idle guest') });
  await NbdClient.connect(cluster.uri('forwarded', 'n1'));
  expect(await reverting).toMatchObject({ code: 'in-use' });
});
