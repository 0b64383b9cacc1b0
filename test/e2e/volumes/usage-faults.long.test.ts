/** `volume du` on three nodes, while volumes change and move, GC runs, and nodes fail. */
import { randomBytes } from 'node:crypto';
import { expect } from 'vitest';
import type { JobView } from '../../../src/api/admin.ts';
import { AdminClient } from '../../../src/api/client/client.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import { NbdClient } from '../../../src/nbd/client.ts';
import { startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { eventually } from '../support/wait.ts';

const MIB = 1024 ** 2;
const SCANS = 6;

daemonTest('volume du stays correct during changes, can be cancelled, and needs a quorum', async () => {
  const cluster = await startCluster();
  const at = (node: string) => new AdminClient(cluster.node(node).adminSocket, systemClock).request;
  const api = at('n1');
  await cluster.createVolume('disk', '64M', 'n1');
  const guest = await NbdClient.connect(cluster.uri('disk', 'n1'));
  await guest.write(0, randomBytes(16 * MIB));
  await api('snapshotVolume', { name: 'disk', body: { name: 'kept' } });
  // Only these 8 MiB are ever overwritten, so the snapshot always shares the other half.
  const content = randomBytes(8 * MIB);
  await guest.write(0, content);

  let scans = 0;
  const change = async () => {
    for (let round = 0; scans < SCANS; round++) {
      await api('snapshotVolume', { name: 'disk', body: { name: 'brief' } });
      await guest.write(0, content);
      await cluster.migrate('disk', cluster.names[round % 3]!);
      await api('removeVolume', { name: 'brief' });
      await api('collect');
    }
  };
  const measure = async () => {
    for (; scans < SCANS; scans++) {
      const query = { query: { name: 'kept' } };
      for (const [kept] of await Promise.all([at('n2')('volumeUsage', query), at('n2')('volumeUsage', query)])) {
        expect(kept!.exclusiveBytes! / MIB).toBeCloseTo(8, 1);
        expect(kept!.sharedBytes! / MIB).toBeCloseTo(8, 1);
        if (kept!.accuracy !== 'exact') expect(kept!.note).not.toBeNull();
      }
    }
  };
  await Promise.all([change(), measure()]);
  expect(content.equals(await guest.read(0, 8 * MIB))).toBe(true);
  await guest.close();

  const scan = at('n2')('storeUsage').catch((error: unknown) => error);
  let job: JobView | undefined;
  await eventually('the scan is listed', async () => {
    job = (await api('listJobs')).jobs.find(({ kind, state }) => kind === 'usage' && state === 'running');
    return job !== undefined;
  });
  // The scan may finish first.
  const cancelled = await api('cancelJob', { id: job!.id }).catch(() => null);
  expect(await scan).toMatchObject(cancelled?.state === 'cancelled' ? { code: 'cancelled' } : { accuracy: 'exact' });

  await cluster.migrate('disk', 'n3');
  await cluster.kill('n3');
  await eventually('a scan succeeds without the owner', () => api('volumeUsage').then(Boolean, () => false));
  expect((await api('volumeUsage', { query: { name: 'disk' } }))[0]!.sharedBytes! / MIB).toBeCloseTo(8, 1);
  await cluster.kill('n2');
  await expect(api('volumeUsage', { query: { maxAgeMs: 600_000 } })).rejects.toMatchObject({ code: 'unavailable' });
});
