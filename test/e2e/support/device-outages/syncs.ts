/** Snapshots of mounted volumes, with either driver. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { run, runToEnd } from '../../../../chaos/process/programs.ts';
import { previousLauncher } from '../../../../chaos/process/released.ts';
import { eventually } from '../../../../chaos/process/wait.ts';
import type { VolumeView } from '../../../../src/api/admin.ts';
import { UNSYNCED_LABEL } from '../../../../src/base/index.ts';
import { readRecord } from '../../../../src/integrations/host-device/record.ts';
import { OutageHost, type Setting } from './host.ts';

type Result = VolumeView & { warnings?: string[] };

/** The volume `web`, mounted at n1. Commands go to the last node. */
class MountedVolume {
  readonly host: OutageHost;
  readonly path: string;
  private readonly files = new Map<string, Buffer>();

  private constructor(host: OutageHost) {
    this.host = host;
    this.path = join(host.home, 'web');
  }

  static async start(setting: Setting, nodes: number, launcher?: string): Promise<MountedVolume> {
    const web = new MountedVolume(await OutageHost.start(setting, nodes));
    await web.json('volume', 'create', 'web', '--size', '32M', '--label', 'tier=web');
    await web.host.map('web', ['--mount', web.path], launcher);
    return web;
  }

  json<Value = Result>(...args: readonly string[]): Promise<Value> {
    const { cluster } = this.host;
    return cluster.jsonVia<Value>(cluster.names.at(-1)!, ...args);
  }

  /** Writes and closes a file without a sync. */
  write(name: string, bytes = 100_000): void {
    this.files.set(name, randomBytes(bytes));
    writeFileSync(join(this.path, name), this.files.get(name)!);
  }

  async expectFileIn(source: string, name: string): Promise<void> {
    const [image, copy] = [join(this.host.home, 'image.raw'), join(this.host.home, `copy-${name}`)];
    await this.json('volume', 'export', source, image);
    await runToEnd('/sbin/e2fsck', ['-p', '-E', 'journal_only', image]);
    await run('/sbin/debugfs', ['-R', `dump /${name} ${copy}`, image]);
    assert(readFileSync(copy).equals(this.files.get(name)!), `'${source}' has the closed file '${name}'`);
  }

  async expectSynced(name: string): Promise<void> {
    assert.equal((await this.json('volume', 'snapshot', `web@${name}`)).warnings, undefined);
    await this.expectFileIn(`web@${name}`, name);
  }

  async expectUnsynced(name: string, reason: string): Promise<void> {
    const { labels, warnings } = await this.json('volume', 'snapshot', `web@${name}`);
    assert.equal(labels[UNSYNCED_LABEL], `${reason} n1`);
    assert.match(String(warnings), /may lack recent files/);
  }

  async createSchedules(): Promise<void> {
    const options = ['--label', 'tier=web', '--cron', '@yearly', '--keep', '2'];
    await this.json('schedule', 'create', 'snapshots', ...options);
    await this.json('schedule', 'create', 'backups', ...options, '--to', join(this.host.home, 'target'));
  }

  async signalHelper(signal: NodeJS.Signals): Promise<void> {
    const { id } = await this.host.cluster.info('web');
    process.kill((await readRecord(join(this.host.home, 'mapped'), id))!.helperPid, signal);
  }
}

export async function syncFromOtherNode(setting: Setting): Promise<void> {
  const web = await MountedVolume.start(setting, 3);
  web.write('single');
  await web.expectSynced('single');
  web.write('group');
  await web.json('volume', 'snapshot-group', 'group', 'web', 'first');
  await web.expectFileIn('web@group', 'group');
}

export async function syncInEveryWay(setting: Setting): Promise<void> {
  const web = await MountedVolume.start(setting, 3);
  const { cluster, home } = web.host;
  web.write('export');
  await web.expectFileIn('web', 'export');
  web.write('clone');
  await web.json('volume', 'clone', '--volume', 'web', 'clone');
  await web.expectFileIn('clone', 'clone');

  await web.createSchedules();
  web.write('scheduled');
  await web.json('schedule', 'run', 'snapshots');
  const volumes = await web.json<VolumeView[]>('volume', 'ls');
  await web.expectFileIn(volumes.find(({ name }) => name.startsWith('web@snapshots-'))!.name, 'scheduled');
  web.write('backup');
  await web.json('schedule', 'run', 'backups');
  await web.json('backup', 'restore', 'latest:web', 'restored', '--from', join(home, 'target'));
  await web.expectFileIn('restored', 'backup');

  web.write('frozen');
  await run('/sbin/fsfreeze', ['--freeze', web.path]);
  await web.expectSynced('frozen');
  await run('/sbin/fsfreeze', ['--unfreeze', web.path]);
  web.write('moved');
  await cluster.migrate('web', 'n2');
  await web.expectSynced('moved');
  web.write('restarted');
  await cluster.terminate('n1');
  await web.host.restart('n1');
  await web.expectSynced('restarted');
}

export async function reportFailedSyncs(setting: Setting): Promise<void> {
  const web = await MountedVolume.start(setting, 1);
  const { host } = web;
  await web.createSchedules();
  await web.json('volume', 'create', 'other', '--size', '1M', '--label', 'tier=web');
  web.write('late');
  // The kernel serves an NBD device without its helper, so there the sync agent hangs instead.
  const { device } = (await web.host.cli<{ device: string }[]>(['volume', 'mapped'])).value[0]!;
  const agent = Number(await run('pgrep', ['--full', '--exact', `archipelago-sync ${device}`]));
  const signal = async (name: NodeJS.Signals) =>
    setting.driver === 'fuse' ? web.signalHelper(name) : process.kill(agent, name);
  await signal('SIGSTOP');
  try {
    await web.expectUnsynced('hung', 'timeout');
    assert.match((await host.finding('snapshot-unsynced'))!.message, /volume web /);
    for (const command of [
      ['volume', 'export', 'web', join(host.home, 'hung.raw')],
      ['volume', 'clone', '--volume', 'web', 'clone'],
      ['volume', 'snapshot-group', 'group', 'other', 'web'],
      ['backup', 'create', 'web', '--to', join(host.home, 'manual')],
    ])
      assert.match(JSON.stringify(await web.json(...command)), /'web' is crash-consistent, but may lack recent files/);
    for (const name of ['snapshots', 'backups']) {
      assert.equal((await host.cli(['schedule', 'run', name])).status, 1);
      const { lastRun } = await host.cluster.admin('n1').request('scheduleInfo', { name });
      assert.equal(lastRun!.succeeded, 2);
      assert.deepEqual(
        lastRun!.failures.map(({ volume }) => volume),
        ['web'],
      );
    }
  } finally {
    await signal('SIGCONT');
  }
  await run('sync', ['--file-system', web.path]);
  for (const name of ['snapshots', 'backups']) await web.json('schedule', 'run', name);
  await eventually('the finding clears', async () => (await host.finding('snapshot-unsynced')) === undefined);

  host.fillStore();
  web.write('large', 16 * 2 ** 20);
  const { status, stderr } = await host.cli(['volume', 'snapshot', 'web@full']);
  assert.match(stderr, status === 0 ? /may lack recent files/ : /no-space/);
  host.freeStore();
  await run('sync', ['--file-system', web.path]);
  await web.expectSynced('large');

  await web.signalHelper('SIGKILL');
  await web.expectUnsynced('killed', setting.driver === 'fuse' ? 'disconnected' : 'unsupported');
}

export async function reportPreviousVersion(setting: Setting): Promise<void> {
  const web = await MountedVolume.start(setting, 3, await previousLauncher());
  const { cluster } = web.host;
  await web.expectUnsynced('old', 'unsupported');
  await web.createSchedules();
  await web.json('schedule', 'run', 'snapshots');
  await web.host.cli(['volume', 'unmap', 'web']);
  await web.host.mount('web');
  web.write('new');
  await web.expectSynced('new');
  await cluster.migrate('web', 'n2');
  await cluster.kill('n1');
  await eventually('the others have a leader', async () => (await cluster.leaderOf(['n2', 'n3'])) !== null);
  await web.expectUnsynced('down', 'unreachable');
  await web.host.restart('n1');
}
