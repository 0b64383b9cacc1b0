/** `cluster upgrade` lists the changed defaults that affect a cluster of the previous release, before the raise. */
import { randomBytes } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { type FileService, requestObject, serveObjects, USER } from '../../../chaos/process/file-service.ts';
import { LAUNCHER } from '../../../chaos/process/programs.ts';
import { previousLauncher } from '../../../chaos/process/released.ts';
import type { UpgradeChange } from '../../../src/api/text/upgrade-changes.ts';
import { requireTools } from '../../support/tools.ts';
import { pipeline, temporaryDirectory } from '../support/clients.ts';
import { type Cluster, startCluster } from '../support/cluster.ts';
import { atTestEnd, run, runToEnd } from '../support/processes.ts';
import { damageFiles, flipBit, scrub } from '../support/scrub.ts';
import { eventually } from '../support/wait.ts';

const YEARLY = ['--cron', '@yearly', '--keep', '3'];

async function writeSchedules(cluster: Cluster, directory: string): Promise<void> {
  const keyFile = join(directory, 'backup.key');
  writeFileSync(keyFile, randomBytes(32).toString('base64'), { mode: 0o600 });
  const label = (name: string, ...labels: string[]) => cluster.json('volume', 'label', name, ...labels);
  for (const name of ['db', 'restored', 'a', 'b', 'c', 'mapped']) await cluster.createVolume(name, '4M');
  await label('db', 'tier=gold');
  await label('a', 'vm=web', 'set=vms', 'archipelago/account=demo');
  await label('b', 'vm=web', 'set=vms', 'archipelago/account=partner');
  await label('c', 'vm=web', 'set=vms', 'note=padded ', 'proxmox/vmid=100');
  const create = (name: string, ...args: string[]) => cluster.json('schedule', 'create', name, ...YEARLY, ...args);
  await create('hourly', '--label', 'tier=gold');
  await create('nightly', '--label', 'tier=gold', '--to', join(directory, 'sealed'), '--key-file', keyFile);
  await create('vms', '--label', 'set=vms', '--group-by', 'vm', '--to', join(directory, 'plain'));
  for (const name of ['hourly', 'nightly']) await cluster.json('schedule', 'run', name);
  await cluster.json('volume', 'rename', 'db', 'db-old');
  await cluster.json('volume', 'rename', 'restored', 'db');
}

async function writeObjects(cluster: Cluster): Promise<void> {
  const service = await serveObjects(cluster, 'docs');
  const partner = await cluster.json<FileService>('account', 'create', 'partner');
  await cluster.json('account', 'create', 'partner', '--user', 'guest', '--member');
  const send = async (method: string, path: string, more: object = {}, as = service) => {
    const response = await requestObject(as, 0, path, { method, timeoutMs: 60_000, ...more });
    expect(response, `${method} ${path}`).toMatchObject({ status: expect.toSatisfy((status) => status < 300) });
  };
  const environment = { ST_AUTH: service.authUrls[0]!, ST_USER: USER, ST_KEY: service.key };
  const tenant = (...args: string[]) => run(process.execPath, [cluster.launcher, ...args], { environment });
  for (const bucket of ['docs_segments', 'taken', 'quiet']) await send('PUT', bucket);
  await send('PUT', 'taken', { isS3: true }, { ...service, s3: partner.s3 });
  for (const name of ['docs/reports/a', 'docs/gone/a', 'docs/marked/a', 'docs/file', 'taken/file', 'quiet/file'])
    await send('PUT', name, { body: Buffer.from(name) });
  await send('PUT', 'docs/marked/', { body: Buffer.alloc(0) });
  await tenant('objects', 'trash', 'object:/demo/docs', '30d');
  for (const name of ['docs/reports', 'docs/gone', 'docs/marked', 'docs/file', 'taken/file'])
    await tenant('share', `object:/demo/${name}`, '--read', 'partner');
  await send('DELETE', 'docs/gone/a');
  const Condition = { IpAddress: { 'aws:SourceIp': '127.0.0.0/8' } };
  const Statement = {
    Effect: 'Allow',
    Principal: '*',
    Action: 's3:GetObject',
    Resource: 'arn:aws:s3:::docs/*',
    Condition,
  };
  await send('PUT', 'docs?policy', { isS3: true, body: Buffer.from(JSON.stringify({ Statement })) });
  const content = randomBytes(1 << 20);
  await send('PUT', 'quiet/damaged', { body: content });
  await damageFiles(cluster)(content.subarray(0, 64), flipBit);
  await scrub(cluster);
}

async function restartUpgraded(cluster: Cluster, node: string): Promise<void> {
  await cluster.terminate(node);
  cluster.launcher = LAUNCHER;
  await cluster.start(node);
  await cluster.ready('n1', 'n2');
}

async function changesAt(cluster: Cluster, node: string): Promise<Record<string, UpgradeChange>> {
  const { changes } = await cluster.jsonVia<{ changes: UpgradeChange[] }>(node, 'cluster', 'upgrade');
  return Object.fromEntries(changes.map((each) => [each.code, each]));
}

requireTools(['git', 'root', 'script'])('cluster upgrade', () => {
  it('lists what affects a cluster of the previous release, and what it could not check', async () => {
    const launcher = await previousLauncher();
    const cluster = await startCluster({ nodes: 3, store: 'file', isEncrypted: true, launcher });
    const directory = temporaryDirectory();
    await writeObjects(cluster);
    await cluster.json('cluster', 'remove', 'n3');
    await writeSchedules(cluster, directory);
    await cluster.json('trash', 'retention', '24h');
    const { device } = await cluster.jsonVia<{ device: string }>('n1', 'volume', 'map', 'mapped');
    atTestEnd(() => runToEnd(process.execPath, [LAUNCHER, 'volume', 'unmap', '--force', device]));

    await restartUpgraded(cluster, 'n1');
    const mixed = await changesAt(cluster, 'n1');
    expect(mixed['admin-ports']).toMatchObject({ count: 0, unchecked: ['1 node: n2 (runs 0.7.0)'] });
    expect(mixed['stale-shares']).toMatchObject({ affected: ['object:/demo/docs/gone'], unchecked: [] });
    expect(await cluster.jsonVia('n2', 'cluster', 'upgrade')).toMatchObject({
      warnings: [expect.stringContaining('this node runs 0.7.0')],
    });
    await restartUpgraded(cluster, 'n2');
    await eventually('the device has reconnected', async () => (await changesAt(cluster, 'n2'))['old-devices']?.count);
    const found = Object.values(await changesAt(cluster, 'n2')).map(({ code, affected }) => [code, affected]);
    expect(Object.fromEntries(found)).toEqual({
      'damaged-data': ['object /demo/quiet/damaged'],
      'stale-shares': ['object:/demo/docs/gone'],
      'one-writer': [],
      'plain-targets': ['vms'],
      'sealed-target-keys': [expect.stringMatching(/^\w+\.master \(.*sealed\)$/)],
      'encrypted-store': ['the store is encrypted'],
      'account-shares': ['partner:guest (shares of demo)'],
      'folder-shares': ['object:/demo/docs/reports'],
      'trash-readers': ['object:/demo/docs'],
      'old-devices': ['mapped at node n1'],
      'schedule-names': ['db (schedule hourly)', 'db (schedule nightly)'],
      'schedule-groups': ['c (schedule vms)'],
      'address-policies': ['object:/demo/docs'],
      'bucket-names': ['object:/demo/taken'],
      'trash-versioning': ['object:/demo/docs'],
      'segment-versions': ['object:/demo/docs_segments'],
      'revert-trash': ['the trash of volumes is on'],
      'padded-names': ["'c'"],
      'two-nodes': ['n1', 'n2'],
      platforms: ['Proxmox VE'],
    });
    for (const name of ['hourly', 'nightly', 'vms'])
      expect((await cluster.cli(['schedule', 'run', name])).status, `the run of ${name}`).not.toBe(0);
    await cluster.json('volume', 'unmap', device);

    const leader = (await cluster.leader('n1'))!;
    const learner = leader === 'n1' ? 'n2' : 'n1';
    await cluster.kill(learner);
    expect((await changesAt(cluster, leader))['admin-ports']?.unchecked).toEqual([`1 node: ${learner} (no response)`]);
    await cluster.start(learner);
    await cluster.ready('n1', 'n2');

    const onTerminal = 'echo n | script --quiet --return --command "$NODE $LAUNCHER $*" /dev/null';
    const declined = await pipeline(cluster, onTerminal, 'cluster', 'upgrade', '--finish', '--allow-plain');
    expect(declined.stdout).toMatch(/docs\/gone.*\[y\/N\].*the feature level is unchanged/s);
    expect([declined.status === 0, (await cluster.status()).level]).toEqual([false, 7]);
    const finished = await pipeline(cluster, 'archipelago cluster upgrade --finish --allow-plain < /dev/null 2>&1');
    expect(finished.stdout).toMatch(/docs\/gone.*CHANGELOG\.md.*The cluster is at feature level 8\./s);
    expect(await cluster.json('cluster', 'upgrade')).not.toHaveProperty('changes');
  }, 600_000);
});
