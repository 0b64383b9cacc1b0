/** Revoked tokens on a full store, and after a recovery from a node that has missed the revocation. */
import { spawnSync } from 'node:child_process';
import { cpSync, mkdirSync, readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { loadConfig } from '../../../src/daemon/config.ts';
import { fillUp } from '../../support/small-disk.ts';
import { requireTools } from '../../support/tools.ts';
import { createToken, openAdminPorts } from '../support/admin-ports.ts';
import { startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { atTestEnd, run } from '../support/processes.ts';

daemonTest('a recovery keeps the valid tokens, but not one that was revoked just before the loss', async () => {
  const cluster = await startCluster();
  const send = await openAdminPorts(cluster);
  const [kept, leaked] = [await createToken(cluster, 'kept', 'reader'), await createToken(cluster, 'leaked', 'admin')];
  await cluster.terminate('n1');
  await cluster.ready('n2', 'n3');
  await cluster.admin('n2').call('DELETE', '/v1/tokens/leaked');
  await cluster.kill('n2', 'n3');
  const config = join(cluster.directory, 'n1', 'node.toml');
  for (const lost of ['n2', 'n3']) rmSync(join(cluster.directory, lost), { recursive: true });
  expect(await cluster.json('node', 'recover', '--config', config, '--i-accept-loss')).toMatchObject({
    source: 'store',
    tokens: { kept: ['kept'], revoked: [] },
  });
  await cluster.up();
  const statuses = () =>
    Promise.all([kept, leaked].map(async (token) => (await send('n1', token, 'GET /v1/volumes')).status));
  expect(await statuses()).toEqual([200, 403]);
  await cluster.json('gc', 'adopt');
  expect(await statuses()).toEqual([200, 403]);
});

requireTools(['root', 'mount', 'umount'])('a full store', () => {
  daemonTest('does not prevent a revocation', async () => {
    let store = '';
    const cluster = await startCluster({
      store: 'file',
      async prepare(directory, atEnd) {
        store = join(directory, 'store');
        mkdirSync(store);
        await run('mount', ['-t', 'tmpfs', '-o', 'size=48m', 'tmpfs', store]);
        atEnd(() => spawnSync('umount', ['--lazy', store]));
      },
    });
    const send = await openAdminPorts(cluster);
    const [root, leaked] = [await createToken(cluster, 'root', 'admin'), await createToken(cluster, 'leaked', 'admin')];
    fillUp(join(store, 'filler'));
    const removal = await send('n2', root, 'DELETE /v1/tokens/leaked');
    // The store's reserve has space for the backup.
    expect(removal).toMatchObject({ status: 200, json: { backedUp: true } });
    for (const node of cluster.names) expect((await send(node, leaked, 'GET /v1/cluster')).status).toBe(403);
    rmSync(join(store, 'filler'));
  });

  daemonTest('does not keep the adoption from applying a backup that the recovery has missed', async () => {
    const cluster = await startCluster({ store: 'file' });
    await cluster.createVolume('disk', '4M');
    await createToken(cluster, 'leaked', 'admin');
    await cluster.terminate('n1');
    await cluster.ready('n2', 'n3');
    await cluster.json('--node', 'n2', 'volume', 'protect', 'disk');
    // This waits for the registry backup.
    await cluster.admin('n2').call('DELETE', '/v1/tokens/leaked');
    await cluster.kill('n2', 'n3');
    for (const lost of ['n2', 'n3']) rmSync(join(cluster.directory, lost), { recursive: true });

    // The mount hides the backups, and the store's reserve cannot free any space in it.
    const backups = join(cluster.directory, 'store', 'registry');
    await run('mount', ['-t', 'tmpfs', '-o', 'size=4k', 'tmpfs', backups]);
    atTestEnd(() => spawnSync('umount', ['--lazy', backups]));
    fillUp(join(backups, 'filler'));
    const config = join(cluster.directory, 'n1', 'node.toml');
    await cluster.json('node', 'recover', '--config', config, '--i-accept-loss');
    await run('umount', [backups]);
    const bases = join(loadConfig(config).dataDirectory, 'recovery-bases');
    cpSync(bases, `${bases}.copy`, { recursive: true });

    await cluster.up();
    expect(await cluster.info('disk')).not.toMatchObject({ protected: true });
    await cluster.json('gc', 'adopt');
    expect(await cluster.info('disk')).toMatchObject({ protected: true });
    expect(readdirSync(bases)).toEqual([]);

    // As after a crash that followed the commit of the adoption.
    await cluster.kill('n1');
    cpSync(`${bases}.copy`, bases, { recursive: true });
    await cluster.up();
    await expect.poll(() => readdirSync(bases)).toEqual([]);
  });
});
