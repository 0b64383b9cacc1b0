/** What QEMU with `cache=writeback` on a mapped volume must survive. Each scenario needs three running nodes. */
import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import type { Cluster } from '../../../../chaos/process/cluster.ts';
import { run } from '../../../../chaos/process/programs.ts';
import { bootSector, problemsOfDisk, problemsOfReports } from '../../../../chaos/process/qemu/guest.ts';
import { TravellingGuest } from '../../../../chaos/process/qemu/travel.ts';
import { eventually, sleep } from '../../../../chaos/process/wait.ts';
import { nodePaths } from '../../../../src/daemon/layout.ts';
import { NbdClient } from '../../../../src/nbd/client.ts';
import { ALL, CachedDisk, EVEN, ODD, type Setting, VOLUME_MIB } from './disk.ts';

const MIB = 2 ** 20;
const IO_TIMEOUT_MS = 5_000;

export async function crashAndMigrate(setting: Setting): Promise<void> {
  const { cluster } = setting;
  const disk = await CachedDisk.create(setting, 'n1', 'n2');
  await disk.start('n1');
  await disk.write(ALL);
  assert(await disk.flush());
  for (const node of ['n1', 'n2']) await disk.holdOpen(node);

  await crashDuringFlush(cluster, disk, 'n1', EVEN, () => cluster.start('n1'));
  assert.deepEqual(await disk.staleAt('n2'), [], "after a crash of the host's node");
  await cluster.ready();

  // A volume follows its writer, unless another writer is attached at the owner.
  const writer = await NbdClient.connect(cluster.uri(disk.name, 'n3'));
  await writer.write(2 * MIB, Buffer.alloc(4096));
  await cluster.migrate(disk.name, 'n3');
  await disk.write(ALL);
  assert(await disk.flush());
  assert.equal(await cluster.owner(disk.name), 'n3');
  await crashDuringFlush(cluster, disk, 'n3', ODD);
  assert.deepEqual(await disk.staleAt('n2'), [], 'after a failover');

  await disk.write(EVEN);
  await disk.migrate('n2');
  assert.deepEqual(await disk.staleInGuest(), [], 'after a migration');
  await disk.write(ODD);
  await disk.migrate('n1');
  await disk.write([2]);
  assert.deepEqual(await disk.staleInGuest(), [], 'after the migration back');
  assert(await disk.flush());
  await cluster.json('volume', 'snapshot', disk.name, `${disk.name}@flushed`);
  assert.deepEqual(await disk.staleAt('n2', `${disk.name}@flushed`), [], 'in a snapshot');

  await disk.migrate('n2', 'file.drop-cache=off');
  assert.deepEqual(await disk.staleInGuest(), [2], 'the control: a target that keeps its page cache is stale');
}

/** Pauses a node, writes to n1's page cache, and kills the node while a flush waits for it. The flush must succeed. */
async function crashDuringFlush(
  cluster: Cluster,
  disk: CachedDisk,
  node: string,
  extents: readonly number[],
  restart?: () => Promise<void>,
) {
  cluster.signal(node, 'SIGSTOP');
  await disk.write(extents);
  let hasEnded = false;
  const flushed = disk.flush().finally(() => (hasEnded = true));
  // On a busy machine, the takeover from a paused owner can come first.
  await eventually('the flush waits', () => hasEnded || /[1-9]/.test(disk.attribute('n1', 'inflight')));
  await cluster.kill(node);
  await restart?.();
  assert(await flushed);
}

/** The BIOS never flushes, so only the migrations and QEMU's exit write the guest's sectors back. */
async function migrateWritingGuest(setting: Setting): Promise<void> {
  const { atEnd, cluster } = setting;
  const disk = await CachedDisk.create(setting, 'n1', 'n2');
  const client = await NbdClient.connect(cluster.uri(disk.name, 'n3'));
  atEnd(() => client.close());
  await client.write(0, bootSector());
  for (const node of ['n1', 'n2']) await disk.holdOpen(node);
  const definition = (node: string) => disk.definition(node, 'throttling.iops-total=100');
  const guest = await TravellingGuest.boot(atEnd, disk.directory, 'guest', definition('n1'));
  for (const node of ['n2', 'n1', 'n2', 'n1']) await guest.migrate(definition(node), 20, async () => undefined);
  await guest.end();
  const reports = guest.reports();
  assert.deepEqual(problemsOfReports(reports), []);
  assert.deepEqual(problemsOfDisk(Buffer.from(await client.read(0, VOLUME_MIB * MIB)), reports.length), []);
}

async function restartOnMappedHost(setting: Setting): Promise<void> {
  const disk = await CachedDisk.create(setting, 'n1', 'n2');
  const runOn = async (node: string, extents: readonly number[]) => {
    await disk.start(node);
    const stale = await disk.staleInGuest();
    await disk.write(extents);
    await disk.stop();
    return stale;
  };
  await runOn('n1', ALL);
  assert.deepEqual(await runOn('n2', EVEN), []);
  assert.deepEqual(await runOn('n1', ODD), [], 'the last close has dropped the page cache');
  await disk.holdOpen('n1');
  await runOn('n2', EVEN);
  assert.deepEqual(await runOn('n1', []), EVEN, 'the control: another program has kept the page cache');
  await run('blockdev', ['--flushbufs', disk.device('n1')]);
  assert.deepEqual(await runOn('n1', []), []);
}

/** The dirty pages of a killed QEMU stay in the page cache for as long as another program has the device open. */
async function replaceKilledGuest(setting: Setting): Promise<void> {
  const disk = await CachedDisk.create(setting, 'n1');
  const killGuest = async () => {
    const otherProgram = await disk.holdOpen('n1');
    await disk.start('n1');
    await disk.write(EVEN);
    await disk.kill();
    return otherProgram;
  };
  const first = await killGuest();
  await disk.zeroAt('n2');
  await first.close();
  assert.deepEqual(await disk.staleAt('n2'), EVEN, 'the control: the old pages overwrite later writes');

  const second = await killGuest();
  await assert.rejects(disk.runAt('n1', 'unmap'), /in use/);
  await second.close();
  await disk.runAt('n1', 'unmap');
  assert.deepEqual(await disk.staleAt('n2'), [], 'no write is left for later');
}

async function changeVolume(setting: Setting): Promise<void> {
  const { cluster } = setting;
  const disk = await CachedDisk.create(setting, 'n1');
  await cluster.json('volume', 'snapshot', disk.name, `${disk.name}@blank`);
  await disk.start('n1');
  await disk.write(ALL);
  await disk.runAt('n2', 'resize', '--size', `${2 * VOLUME_MIB}M`);
  await eventually('the device has grown', () => Number(disk.attribute('n1', 'size')) * 512 === 2 * VOLUME_MIB * MIB);
  await disk.zero(ODD);
  assert(await disk.flush());
  assert.deepEqual([await disk.staleInGuest(), await disk.staleAt('n2')], [[], []]);
  await disk.stop();
  const { error } = await cluster.cli(['volume', 'revert', disk.name, `${disk.name}@blank`], { via: 'n2' });
  assert.equal(error?.code, 'in-use', 'the device alone prevents a revert');
}

async function fenceHost(setting: Setting): Promise<void> {
  const disk = await CachedDisk.create(setting, 'n1');
  await disk.runAt('n1', 'open', '--sticky');
  await disk.start('n1');
  await disk.write(ALL);
  assert(await disk.flush());
  await disk.runAt('n2', 'open', '--sticky', '--force');
  await disk.write(EVEN);
  assert(!(await disk.flush()));
  await disk.stop();
  assert.deepEqual(await disk.staleAt('n2'), EVEN, 'the dirty pages of the fenced host are not written');
}

async function exceedTimeout(setting: Setting): Promise<void> {
  const { cluster } = setting;
  const { config } = nodePaths(cluster.directory, 'n1');
  await cluster.terminate('n1');
  writeFileSync(config, `ioTimeoutMs = ${IO_TIMEOUT_MS}\n${readFileSync(config, 'utf8')}`);
  await cluster.start('n1');
  await cluster.ready();
  const disk = await CachedDisk.create(setting, 'n1');
  await disk.start('n1');
  await disk.write(ALL);
  assert(await disk.flush());
  await cluster.kill('n1');
  await disk.write(EVEN);
  const flushed = disk.flush();
  await sleep(3 * IO_TIMEOUT_MS);
  await cluster.start('n1');
  await cluster.ready();
  assert(await flushed);
  assert.deepEqual(await disk.staleAt('n2'), []);
}

export const VARIANTS = {
  'keeps the unflushed writes of a guest that migrates while it writes': migrateWritingGuest,
  'is current after a restart on a host that stayed mapped, unless the device stayed open': restartOnMappedHost,
  'is empty after an unmap, which a killed guest needs before its successor starts': replaceKilledGuest,
  'keeps dirty pages through a growth, zeroes ranges, and prevents a revert': changeVolume,
  'writes nothing back from a fenced host': fenceHost,
  'keeps its dirty pages through an outage that exceeds the I/O timeout': exceedTimeout,
};

export const SCENARIOS: Readonly<Record<string, (setting: Setting) => Promise<void>>> = {
  'survives a crash, a failover and two migrations': crashAndMigrate,
  ...VARIANTS,
};
