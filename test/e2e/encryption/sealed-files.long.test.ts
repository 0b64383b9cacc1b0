/** The sealed files of an encrypted cluster across an upgrade, a rollback, a new key, and the loss of nodes. */
import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { globSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, it } from 'vitest';
import { previousLauncher } from '../../../chaos/process/released.ts';
import { loadConfig } from '../../../src/daemon/config.ts';
import { requireTools } from '../../support/tools.ts';
import { qemuIo } from '../support/clients.ts';
import { type Cluster, startCluster } from '../support/cluster.ts';
import { readSections, stepsOf } from '../support/guide.ts';
import { NewNode } from '../support/new-node.ts';
import { Planted, readRegistryBackup } from '../support/planted.ts';
import { LAUNCHER } from '../support/processes.ts';
import { startReader } from '../support/reader.ts';
import { whenSealed } from '../support/sealing.ts';

const SETTINGS = ['--all', '--cron', '@yearly', '--keep', '7'];
const refusal = (text: string) => ({ error: { message: expect.stringContaining(text) } });
const beside = (cluster: Cluster, name: string) => join(dirname(cluster.directory), name);

function writeKey(cluster: Cluster, name: string): string {
  writeFileSync(beside(cluster, name), randomBytes(32).toString('base64'), { mode: 0o600 });
  return beside(cluster, name);
}

/** Creates the volume `db`, an account, and the schedule `nightly` with a run. */
async function fill(cluster: Cluster) {
  const [target, keyFile] = [beside(cluster, 'target'), writeKey(cluster, 'backup.key')];
  await cluster.createVolume('db', '4M');
  await qemuIo(cluster.uri('db', 'n1'), 'write -P 7 0 1M', 'flush');
  await cluster.json('account', 'create', 'anna');
  await cluster.json('schedule', 'create', 'nightly', ...SETTINGS, '--to', target, '--key-file', keyFile);
  await cluster.json('schedule', 'run', 'nightly');
  return { target, keyFile };
}

requireTools(['git', 'qemu-io', 'jq', 'python3-cryptography'])('the files of an encrypted cluster', () => {
  it('stay plain for a rollback, and are sealed by the end of the upgrade, which asks about plain targets', async () => {
    const previous = await previousLauncher();
    const cluster = await startCluster({ nodes: 1, store: 'file', isEncrypted: true, launcher: previous });
    const restartWith = async (launcher: string) => {
      await cluster.down();
      cluster.launcher = launcher;
      await cluster.up('--keep-level');
    };
    const runSchedules = async () => {
      for (const name of ['nightly', 'plain']) await cluster.json('schedule', 'run', name);
    };
    await fill(cluster);
    await cluster.json('schedule', 'create', 'plain', ...SETTINGS, '--to', beside(cluster, 'plain'));
    const oldBackup = beside(cluster, 'old.gz');
    await cluster.json('cluster', 'backup', oldBackup);
    const planted = new Planted();
    planted.text('secret', /^\["s",.*"secret":"(.*?)"/m.exec(readRegistryBackup(cluster, oldBackup))![1]!);
    planted.text('master key', readFileSync(globSync(`${cluster.directory}/n1/backup-keys/*`)[0]!, 'utf8').slice(-64));
    planted.bytes('identity', readFileSync(join(cluster.directory, 'n1/identity.key')));
    for (const launcher of [LAUNCHER, previous, LAUNCHER]) await restartWith(launcher).then(runSchedules);
    expect(Object.keys(planted.search(cluster.directory)).sort()).toEqual(planted.labels.sort());

    expect(await cluster.json('cluster', 'upgrade')).toMatchObject({ level: 7, plainSchedules: ['plain'] });
    expect(await cluster.cli(['cluster', 'upgrade', '--finish'])).toMatchObject(refusal("plain targets: 'plain'"));
    // The node dies during its conversion.
    await cluster.admin('n1').request('finishUpgrade', { body: { allowPlain: true } });
    await cluster.killAll();
    await cluster.up();
    await whenSealed(cluster);
    expect(planted.search(cluster.directory)).toEqual({});
    await cluster.killAll();
    await cluster.up();
    await runSchedules();

    await cluster.down();
    const node = new NewNode(cluster, 'n4');
    node.prepare('n1');
    await cluster.json('cluster', 'restore', oldBackup, '--config', node.config);
    expect(planted.search(node.home)).toEqual({});
    await node.start();
    await qemuIo(node.uri('db'), 'read -P 7 0 1M');
  }, 600_000);

  it('are sealed on a new member before it receives the registry', async () => {
    const cluster = await startCluster({ nodes: 1, store: 'file', isEncrypted: true });
    const { token } = await cluster.json<{ token: string }>('cluster', 'invite');
    const joining = ['cluster', 'join', token, '--name', 'n2', '--key-file', cluster.keyFile];
    const { directory, config } = await cluster.json<{ directory: string; config: string }>(...joining);
    await cluster.down();
    const alone = spawn(process.execPath, [LAUNCHER, 'node', 'start', '--config', config], { stdio: 'ignore' });
    const closed = once(alone, 'close');
    const hasMarker = (file: string) => readFileSync(file).includes('!sealed');
    try {
      await expect.poll(() => globSync(`${directory}/raft/log/*.log`).some(hasMarker), { timeout: 60_000 }).toBe(true);
    } finally {
      alone.kill();
      await closed;
    }
    await cluster.up();
    await cluster.jsonVia('n2', 'volume', 'create', 'db', '--size', '4M');
  }, 300_000);

  it('keep reaching the plain standby of the previous version, whose backups restore as before', async () => {
    const launcher = await previousLauncher();
    const cluster = await startCluster({ nodes: 1, store: 'file', isEncrypted: true, launcher });
    const standby = await startCluster({ nodes: 1, isEncrypted: false, launcher });
    const { target, keyFile } = await fill(cluster);
    const from = ['--from', target, '--key-file', keyFile];
    const findings = async () => (await standby.admin('n1').request('health')).findings.map(({ code }) => code);
    await standby.json('standby', 'follow', '--schedule', 'nightly', ...from);
    for (const each of [cluster, standby]) {
      await each.down();
      each.launcher = LAUNCHER;
      await each.up();
    }
    await standby.json('backup', 'restore', 'latest:db', 'older', ...from);
    await cluster.json('schedule', 'run', 'nightly');
    const { lastRun } = await cluster.admin('n1').request('scheduleInfo', { name: 'nightly' });
    expect(await standby.json('standby', 'sync')).toMatchObject({ appliedRun: lastRun!.id, problem: null });
    await expect.poll(findings, { timeout: 30_000 }).toContain('standby-unencrypted');
    expect(await standby.cli(['backup', 'restore', 'latest:db', 'newer', ...from])).toMatchObject(refusal('is plain'));
    await standby.json('standby', 'follow', '--schedule', 'nightly', ...from, '--allow-plain');
    await expect.poll(findings, { timeout: 30_000 }).not.toContain('standby-unencrypted');
  }, 300_000);

  it('open with a new key only, in a start, a recovery and a restore', async () => {
    const cluster = await startCluster({ nodes: 1, store: 'file', isEncrypted: true });
    const { target } = await fill(cluster);
    const [file, oldKey] = [beside(cluster, 'cluster.gz'), readFileSync(cluster.keyFile)];
    await cluster.json('cluster', 'backup', file);
    await whenSealed(cluster);
    const { slots } = await cluster.admin('n1').request('listStoreKeys');
    await cluster.json('store-key', 'add', '--key-file', writeKey(cluster, 'new.key'));
    renameSync(beside(cluster, 'new.key'), cluster.keyFile);
    await cluster.json('store-key', 'rm', slots[0]!.id);

    // The key of the target is lost, and a node has it only in a sealed file.
    const sealedKey = globSync(`${cluster.directory}/n1/backup-keys/*`)[0]!;
    const list = (keyFile: string) => cluster.cli(['backup', 'ls', '--from', target, '--key-file', keyFile]);
    const keyFile = writeKey(cluster, 'backup.key');
    expect(await list(sealedKey)).toMatchObject(refusal('wrong key'));
    await cluster.json('backup', 'change-key', target, '--key-file', sealedKey, '--new-key-file', keyFile);
    expect(await list(keyFile)).toMatchObject({ status: 0 });

    await cluster.killAll();
    const [newKey, config] = [readFileSync(cluster.keyFile), join(cluster.directory, 'n1/node.toml')];
    const recover = () => cluster.cli(['node', 'recover', '--config', config, '--i-accept-loss']);
    writeFileSync(cluster.keyFile, oldKey);
    expect(await recover()).toMatchObject(refusal('is wrong'));
    writeFileSync(cluster.keyFile, newKey);
    expect(await recover()).toMatchObject({ status: 0 });
    await cluster.start('n1');
    await cluster.ready('n1');
    await qemuIo(cluster.uri('db', 'n1'), 'read -P 7 0 1M');
    await cluster.terminate('n1');

    rmSync(join(cluster.directory, 'store/registry'), { recursive: true });
    const node = new NewNode(cluster, 'n4');
    node.prepare('n1');
    expect(await cluster.json('cluster', 'restore', file, '--config', node.config)).toMatchObject({ source: 'file' });
    await node.start();
    expect(await node.json('schedule', 'ls')).toMatchObject([{ name: 'nightly' }]);
  }, 300_000);

  it("are not needed to recover the cluster and its backups from the store, its key and the target's key", async () => {
    const cluster = await startCluster({ nodes: 1, store: 'file', isEncrypted: true });
    const { target } = await fill(cluster);
    const { listen, dataListen } = loadConfig(join(cluster.directory, 'n1/node.toml'));
    await qemuIo(cluster.uri('db', 'n1'), 'write -P 8 0 1M', 'flush');
    await cluster.killAll();
    rmSync(join(cluster.directory, 'n1'), { recursive: true });

    const [reader, node] = [startReader(cluster), new NewNode(cluster, 'n4')];
    const own = {
      '/srv/archipelago-data': cluster.directory,
      '/mnt/store': join(cluster.directory, 'store'),
      '/mnt/backup/site': target,
      '/etc/archipelago': reader.home,
      '/ip4/10.0.0.4/tcp/7001': listen,
      '/ip4/10.0.0.4/tcp/7002': dataListen,
    };
    await reader.type(`export ARCHIPELAGO_SOCKET=${node.home}/admin.sock`);
    for (const { command } of stepsOf('Recover a lost cluster', readSections('docs/guides/encryption.md'))) {
      // The host of this test has no systemd.
      if (command === 'archipelago node enable n4') await node.start();
      else await reader.type(Object.entries(own).reduce((text, pair) => text.replaceAll(...pair), command));
    }
    await qemuIo(node.uri('db'), 'read -P 8 0 1M');
    const backups = await node.json<{ id: string }[]>(
      'backup',
      'ls',
      'db',
      '--from',
      target,
      '--key-file',
      beside(cluster, 'backup.key'),
    );
    expect(backups).toHaveLength(2);
    await node.admin.request('restoreBackup', { body: { target, id: backups[0]!.id, name: 'older' } });
    await qemuIo(node.uri('older'), 'read -P 7 0 1M');
  }, 300_000);
});
