/** `archipelago backup` with ARCHIPELAGO_URL, where the node accesses the target. */
import { expect } from 'vitest';
import { freePorts } from '../../src/node/local/ports.ts';
import { cli } from '../gateway/cli/run.ts';
import { createToken } from './support/admin-ports.ts';
import { backupsAt, MIB } from './support/backups.ts';
import { startCluster } from './support/cluster.ts';
import { daemonTest } from './support/daemon-test.ts';
import { reconfigure } from './support/jobs.ts';

daemonTest('runs every command on the node, for admins only', async () => {
  const cluster = await startCluster({ nodes: 1 });
  const address = `127.0.0.1:${(await freePorts(1, '127.0.0.1'))[0]}`;
  await reconfigure(cluster, () => `[http]\nlisten = "${address}"`);
  const as = async (role: string) => {
    const env = { ARCHIPELAGO_URL: `http://${address}`, ARCHIPELAGO_TOKEN: await createToken(cluster, role, role) };
    return async (...args: string[]) => (await cli([...args, '--json'], { env })).json;
  };
  const [admin, operator] = [await as('admin'), await as('operator')];
  const { path, fill, hash, roundTrip } = backupsAt(cluster.admin('n1'));
  const from = (...args: string[]) => admin('backup', ...args, '--from', path);
  await fill('disk');
  const { id, readBytes } = await admin('backup', 'create', 'disk', '--to', path);
  expect(readBytes).toBeGreaterThanOrEqual(6 * MIB);
  expect(await from('ls', 'disk')).toMatchObject([{ id }]);
  expect(await roundTrip('disk')).toMatchObject({ base: id });
  expect(await from('verify')).toMatchObject({ ok: true, chunks: 6 });
  await from('restore', id, 'copy');
  expect(await hash('copy')).toBe(await hash('disk'));
  const forbidden = { error: { code: 'forbidden' } };
  expect(await operator('backup', 'rm', id, '--from', path)).toMatchObject(forbidden);
  expect(await operator('volume', 'label', 'disk', `archipelago/backup-base.0=${id}`)).toMatchObject(forbidden);
  expect(await from('rm', id)).toMatchObject({ removed: [id], removedChunks: 0 });
});
