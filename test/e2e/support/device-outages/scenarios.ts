/** What a mapped device does in an outage, with either driver. */
import assert from 'node:assert/strict';
import { readFileSync, renameSync, writeFileSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { join } from 'node:path';
import { LAUNCHER } from '../../../../chaos/process/programs.ts';
import { previousLauncher } from '../../../../chaos/process/released.ts';
import { eventually, sleep } from '../../../../chaos/process/wait.ts';
import { IO_TIMEOUT_MS, OutageHost, type Setting, type Writer } from './host.ts';
import { reportFailedSyncs, reportPreviousVersion, syncFromOtherNode, syncInEveryWay } from './syncs.ts';

/** The owner holds each attempt of a write for ten seconds, before it reports the full store. */
const FULL_STORE_MS = 2 * 10_000 + IO_TIMEOUT_MS;
const FORCE = /archipelago volume unmap --force/;

export const launcherWithTimeLimit = previousLauncher;

/** Lets the outage last for at least three times `ioTimeoutMs`, during which `observe` runs. */
async function outlast(writers: readonly Writer[], observe?: () => Promise<void>, ms = 3 * IO_TIMEOUT_MS) {
  await Promise.all([sleep(ms), observe?.()]);
  for (const { hasEnded } of writers) assert(!hasEnded, 'the writer still waits');
}

async function expectSuccess(...writers: readonly Writer[]): Promise<void> {
  for (const { status, stderr } of await Promise.all(writers.map(({ ended }) => ended)))
    assert.equal(status, 0, stderr);
}

async function expectForced(host: OutageHost, name: string): Promise<void> {
  const { status, stderr, value } = await host.cli<{ lostWrites?: true }>(['volume', 'unmap', '--force', name]);
  assert.equal(status, 0, stderr);
  assert.match(stderr, /unsynced writes to '.*' are lost/);
  assert.equal(value.lostWrites, true);
}

async function surviveOutages(setting: Setting): Promise<void> {
  const host = await OutageHost.start(setting);
  const { cluster } = host;
  const device = await host.createAndMap('raw');
  await cluster.createVolume('files', '64M');
  const file = join(await host.mount('files'), 'file');

  host.fillStore();
  const writers = [host.write(device), host.write(file, 'conv=fsync')];
  const observeFullStore = async () => {
    const { hint } = await eventually('health names both devices', async () => {
      const finding = await host.finding('devices-waiting');
      return finding?.count === 2 && finding;
    });
    assert.match(hint, FORCE);
    await host.untilIo(device, 'waiting');
  };
  await outlast(writers, observeFullStore, FULL_STORE_MS);
  assert.equal(await host.finding('io-errors'), undefined);

  await cluster.kill('n1');
  host.freeStore();
  await outlast(writers, async () => {
    const { message, hint } = (await host.finding('cluster-unreachable'))!;
    assert.match(message, /mapped devices is waiting: raw, files/);
    assert.match(hint, FORCE);
    assert.match(await host.diagnosis(), /of volume raw is waiting.*unmap --force/);
  });
  await host.restart('n1');
  await expectSuccess(...writers);
  await host.expectContentIn('raw');
  const { stderr, status } = await host.cli(['volume', 'unmap', 'files']);
  assert.deepEqual([status, stderr], [0, '']);
  await host.mount('files');
  assert(host.content.equals(readFileSync(file)), 'every byte of the file is intact');
  await eventually('the finding clears', async () => (await host.finding('devices-waiting')) === undefined);
}

async function endWaitWithoutNode(setting: Setting): Promise<void> {
  const host = await OutageHost.start(setting);
  const idle = await host.createAndMap('idle');
  await host.cluster.createVolume('files', '64M');
  const directory = await host.mount('files');
  writeFileSync(join(directory, 'synced'), 'synced', { flush: true });
  await host.cluster.kill('n1');
  const writer = host.write(join(directory, 'file'), 'conv=fsync');
  const clean = await host.cli(['volume', 'unmap', idle]);
  assert.deepEqual([clean.status, clean.stderr], [0, ''], 'a device without dirty pages needs no node');
  await expectForced(host, 'files');
  assert.equal((await writer.ended).status, 1);
  assert.deepEqual((await host.cli(['volume', 'mapped'])).value, []);
  await host.restart('n1');
  assert.equal(readFileSync(join(await host.mount('files'), 'synced'), 'utf8'), 'synced');
}

async function refusePlainUnmap(setting: Setting): Promise<void> {
  const host = await OutageHost.start(setting);
  const device = await host.createAndMap('raw');
  await host.cluster.createVolume('files', '64M');
  const file = join(await host.mount('files'), 'file');
  await expectSuccess(host.write(file));
  await host.cluster.kill('n1');
  const writer = host.write(device);
  await host.untilIo(device, 'waiting');
  // The second attempt finds the first one's write-back still waiting.
  for (let attempts = 0; attempts < 2; attempts++)
    for (const { stderr } of await Promise.all(['raw', 'files'].map((name) => host.cli(['volume', 'unmap', name]))))
      assert.match(stderr, /"timeout".*stays mapped.*unmap --force/s);
  await host.restart('n1');
  await expectSuccess(writer);
  for (const name of ['raw', 'files']) assert.equal((await host.cli(['volume', 'unmap', name])).stderr, '');
  await host.expectContentIn('raw');
  await host.mount('files');
  assert(host.content.equals(readFileSync(file)));
}

async function endOtherWaits(setting: Setting): Promise<void> {
  const host = await OutageHost.start(setting);
  const { cluster } = host;
  const [frozen, full] = [await host.createAndMap('frozen'), await host.createAndMap('full')];
  // A node that reads nothing blocks the kernel in the middle of a request.
  cluster.signal('n1', 'SIGSTOP');
  const blocked = host.write(frozen, 'conv=fsync');
  await host.untilIo(frozen, 'waiting');
  await expectForced(host, frozen);
  assert.equal((await blocked.ended).status, 1);
  cluster.signal('n1', 'SIGCONT');
  await cluster.ready();

  host.fillStore();
  const user = await open(full);
  const writer = host.write(full, 'conv=fsync');
  await host.untilIo(full, 'waiting');
  const { stderr } = await host.cli(['volume', 'unmap', '--force', 'full']);
  assert.match(stderr, /are lost.*I\/O fails now.*has it open/s);
  assert.equal((await writer.ended).status, 1);
  await host.untilIo(full, 'failed');
  host.freeStore();
  assert.equal((await host.write(full, 'conv=fsync').ended).status, 1, 'the device stays failed');
  await user.close();
  assert.equal((await host.cli(['volume', 'unmap', 'full'])).status, 0);
  await expectSuccess(host.write(await host.map('full'), 'conv=fsync'));
  await host.expectContentIn('full');
}

async function surviveClusterOutages(setting: Setting): Promise<void> {
  const host = await OutageHost.start(setting, 3, await launcherWithTimeLimit());
  const { cluster } = host;
  await cluster.terminate('n1');
  cluster.launcher = LAUNCHER;
  await host.restart('n1');
  const [first, second] = [await host.createAndMap('first-outage'), await host.createAndMap('second-outage')];
  for (const [name, device] of Object.entries({ 'first-outage': first, 'second-outage': second })) {
    // The volume would follow the first write of its client.
    await expectSuccess(host.write(device, 'count=1', 'conv=fsync'));
    await cluster.migrate(name, 'n2');
  }

  const store = join(host.disk, 'store');
  renameSync(store, `${store}.away`);
  const displaced = host.write(first);
  await outlast([displaced]);
  renameSync(`${store}.away`, store);
  await expectSuccess(displaced);
  await host.expectContentIn('first-outage');

  await cluster.ready();
  await cluster.migrate('second-outage', 'n2');
  await cluster.kill('n2', 'n3');
  const ownerless = host.write(second);
  await outlast([ownerless], async () => {
    await eventually('health names the device', () => host.finding('devices-waiting'));
  });
  cluster.launcher = await launcherWithTimeLimit();
  await host.restart('n2', 'n3');
  await expectSuccess(ownerless);
  await host.expectContentIn('second-outage');
}

async function failWhenFenced(setting: Setting): Promise<void> {
  const host = await OutageHost.start(setting, 3);
  await host.cluster.createVolume('files', '64M');
  const directory = await host.mount('files');
  const device = await host.createAndMap('raw');
  await host.cluster.jsonVia('n1', 'volume', 'open', 'raw', '--sticky');
  host.fillStore();
  const [synced, buffered] = [host.write(join(directory, 'file'), 'conv=fsync'), host.write(device)];
  await host.untilIo(device, 'waiting');
  for (const name of ['files', 'raw']) await host.cluster.jsonVia('n2', 'volume', 'open', name, '--sticky', '--force');
  assert.equal((await synced.ended).status, 1);
  await expectSuccess(buffered);
  const { status, stderr } = await host.cli(['volume', 'unmap', 'raw']);
  assert.equal(status, 0);
  assert.match(stderr, /are lost: its write-back has failed/, 'the writer has received no error');
}

async function outliveUpgrade(setting: Setting): Promise<void> {
  const [host, earlier] = [await OutageHost.start(setting), await launcherWithTimeLimit()];
  const [kept, ended] = [
    await host.createAndMap('kept', 'n1', earlier),
    await host.createAndMap('ended', 'n1', earlier),
  ];
  assert.match(await host.diagnosis(), /kept was mapped by an earlier version.*missing for 3 s/);
  host.fillStore();
  const [writer, failing] = [host.write(kept), host.write(ended, 'conv=fsync')];
  await outlast([writer, failing], undefined, FULL_STORE_MS);
  await expectForced(host, 'ended');
  assert.equal((await failing.ended).status, 1);
  host.freeStore();
  await expectSuccess(writer);
  await host.expectContentIn('kept');

  if (setting.driver === 'fuse') await host.cli(['volume', 'unmap', 'kept']);
  const device = await host.map('kept');
  if (setting.driver === 'nbd') assert.equal(device, kept);
  assert.equal(await host.diagnosis(), '[]');
  await host.cluster.kill('n1');
  const late = host.write(device, 'conv=fsync');
  await outlast([late]);
  await host.restart('n1');
  await expectSuccess(late);
}

export const MAIN_SCENARIOS = {
  'keeps every byte through a full store and a missing node': surviveOutages,
};

export const VARIANTS = {
  'ends its wait with a forced unmap while the node is missing': endWaitWithoutNode,
  'has its closed files in the snapshots that another node takes': syncFromOtherNode,
  'refuses a plain unmap in bounded time, and keeps the writes': refusePlainUnmap,
  'ends its wait for a frozen node, and for space while it is in use': endOtherWaits,
  'waits for a displaced store and a lost quorum, with an owner of version 0.7.0': surviveClusterOutages,
  'fails when its host is fenced, and the unmap reports that': failWhenFenced,
  'waits for space if version 0.7.0 has mapped it, and for its node after another map': outliveUpgrade,
  'has its closed files in exports, clones and scheduled runs, also frozen or after a restart': syncInEveryWay,
  'has a failed sync reported, for a hung helper, a full store and a dead helper': reportFailedSyncs,
  'has a failed sync reported if version 0.7.0 has mapped it, or its node is down': reportPreviousVersion,
};

export const SCENARIOS: Readonly<Record<string, (setting: Setting) => Promise<void>>> = {
  ...MAIN_SCENARIOS,
  ...VARIANTS,
};
