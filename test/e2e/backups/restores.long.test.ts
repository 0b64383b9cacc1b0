/** `backup restore` as operators, Ganeti and the CSI driver see it. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { status } from '@grpc/grpc-js';
import { expect, onTestFinished } from 'vitest';
import { allocatedBytes } from '../../../chaos/process/store-files.ts';
import type { RestoredItem, RestoredVolume } from '../../../src/api/backups/restore-views.ts';
import { createBackup } from '../../../src/backup/create/create.ts';
import { installProvider } from '../../../src/integrations/ganeti/install.ts';
import { block, range, serveDriver } from '../../integrations/csi/driver.ts';
import { requireTools } from '../../support/tools.ts';
import { backupsAt, MIB } from '../support/backups.ts';
import { type Cluster, shareCluster, startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { objectAccount } from '../support/object-account.ts';
import { runToEnd } from '../support/processes.ts';
import { eventually } from '../support/wait.ts';

async function integrationsOf(cluster: Cluster) {
  const provider = installProvider(cluster.directory, cluster.node('n1').adminSocket);
  const driver = await serveDriver(cluster.admin('n1').request, 'controller');
  onTestFinished(() => driver.stop());
  const ganeti = async (action: string, variables = {}) => {
    const environment = { VOL_NAME: 'uuid.ext.disk0', VOL_CNAME: 'boot', VOL_SIZE: '12', ...variables };
    expect(await runToEnd(join(provider, action), [], { environment })).toMatchObject({ status: 0 });
  };
  return { ganeti, controller: driver.controller };
}

requireTools(['python3'])('restores', () => {
  const cluster = shareCluster({ nodes: 1, store: 'file' });

  daemonTest('return the disks of Ganeti and Kubernetes, cloned from a copied snapshot, despite a kill', async () => {
    const old = backupsAt(cluster().admin('n1'));
    const [account, before] = [await objectAccount(cluster()), await integrationsOf(cluster())];
    await old.fill('golden', { account: 'demo' });
    await old.api('snapshotVolume', { name: 'golden', body: { name: 'release' } });
    expect(await account.status('PUT', 'box/os', undefined, { 'x-copy-from': '/snapshots/release' })).toBe(201);
    await old.api('removeVolume', { name: 'release', query: {} });
    const parameters = { origin: 'object:/demo/box/os' };
    await before.ganeti('create', { EXTP_ORIGIN: parameters.origin });
    const claim = { name: 'pvc', parameters, capacityRange: range(12 * MIB), volumeCapabilities: [block()] };
    const oldHandle = (await before.controller.CreateVolume(claim)).volume!.volumeId;
    const names = ['golden', 'boot', 'pvc'];
    for (const [place, name] of names.entries()) await old.write(name, place * MIB, 4096);
    await cluster().json('backup', 'create', '--all', '--to', old.path);

    const site = await startCluster({ nodes: 1, store: 'file' });
    const fresh = backupsAt(site.admin('n1'));
    const restore = ['backup', 'restore', '--all', '--from', old.path];
    const env = { ...process.env, ARCHIPELAGO_SOCKET: site.node('n1').adminSocket };
    const killed = spawn(process.execPath, [site.launcher, ...restore, '--bandwidth', '4M'], { env, stdio: 'ignore' });
    const exit = once(killed, 'exit');
    const hasGolden = async () => (await fresh.api('listVolumes', { query: { search: 'golden' } })).length > 0;
    await eventually('the first volume is restored', hasGolden, 120_000).finally(() => killed.kill('SIGKILL'));
    expect(await exit).toEqual([null, 'SIGKILL']);
    const { volumes } = await site.json<{ volumes: RestoredItem[] }>(...restore);
    for (const name of names) expect(await fresh.hash(name)).toBe(await old.hash(name));
    expect(allocatedBytes(join(site.directory, 'store/blocks'))).toBeLessThan(1.2 * 6 * MIB);
    expect(await fresh.api('listVolumes', { query: { kind: 'snapshot' } })).toEqual([]);

    const after = await integrationsOf(site);
    await after.ganeti('open', { VOL_OPEN_EXCLUSIVE: 'True' });
    expect(await site.info('boot')).toMatchObject({ hold: { nodes: ['n1'] } });
    const restored = volumes.find((volume) => volume.oldHandle === oldHandle)!;
    const publish = (volumeId: string) =>
      after.controller.ControllerPublishVolume({ volumeId, nodeId: 'n1', volumeCapability: block() });
    await expect(publish(oldHandle)).rejects.toMatchObject({ code: status.FAILED_PRECONDITION });
    await publish(restored.newHandle!);
    expect(await site.info('pvc')).toMatchObject({ hold: { nodes: ['n1'] } });
    await expect(fresh.hash(`id:${restored.oldId}`)).rejects.toMatchObject({ code: 'not-found' });
    const copy = ['backup', 'restore', 'latest:golden', 'copy', '--account', 'demo', '--from', old.path];
    expect((await site.json<RestoredVolume>(...copy)).labels).toEqual({ 'archipelago/account': 'demo' });
  });

  daemonTest('apply settings only on request, and return a group as a whole or not at all', async () => {
    const { api, fill, hash, context, path } = backupsAt(cluster().admin('n1'));
    const restore = <Result = RestoredVolume>(...args: string[]) =>
      cluster().json<Result>('backup', 'restore', ...args, '--from', path);
    const labels = { tier: 'gold', 'ganeti.volume': 'uuid' };
    for (const name of ['db', 'log']) await fill(name, { account: 'acme' });
    await api('labelVolume', { name: 'db', body: labels });
    await api('limitVolume', { name: 'db', body: { iops: 5000 } });
    for (const client of ['host1', 'host2']) await api('grantAccess', { name: 'db', body: { client } });
    for (const { name } of await api('snapshotGroup', { body: { suffix: 'both', volumes: ['db', 'log'] } }))
      await createBackup({ volume: name }, context);

    const plain = await restore('latest:db', 'log.taken');
    expect([plain.labels, plain.limits, await api('listAccess', { name: plain.name })]).toEqual([{}, undefined, []]);
    expect(plain.omitted).toEqual(['account', 'labels', 'limits', 'grants']);
    expect(plain.warnings.at(-1)).toContain('no active backup schedule');
    const refused = api('restoreGroup', { body: { target: path, group: 'both', suffix: '.taken' } });
    await expect(refused).rejects.toMatchObject({ code: 'exists' });
    await expect(hash('db.taken')).rejects.toMatchObject({ code: 'not-found' });
    const copies = await restore<RestoredVolume[]>('--group', 'both', '--suffix', '.old', '--with-settings');
    expect(copies.map((copy) => copy.labels)).toEqual([{ tier: 'gold' }, {}]);
    for (const name of ['db', 'log']) expect(await hash(`${name}.old`)).toBe(await hash(name));

    await api('setTrashRetention', { body: { retentionMs: 3_600_000 } });
    await api('revokeAccess', { name: 'db', client: 'host2' });
    await api('removeVolume', { name: 'db', query: {} });
    const whole = await restore('latest:db', 'db', '--with-settings', '--with-access', '--account', 'acme');
    expect(whole).toMatchObject({ labels, limits: { iops: 5000 }, omitted: [] });
    expect(await api('listAccess', { name: 'db' })).toMatchObject([{ client: 'host1' }]);
  });
});
