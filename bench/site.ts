/**
 * The loss of a whole site on Ceph, and its restore onto a directory store from an encrypted target.
 * The site has 3 images, 100 clones, 20 accounts and 100,000 objects. It is backed up under load, after the load, and
 * again without changes. Then its nodes and pools are deleted. One new cluster restores the run under load; another
 * restores the last run, and is killed twice. Clients with the old keys compare all bytes and settings, and a
 * difference ends the benchmark.
 *
 * Arguments: `--scale FACTOR` (default 1), `--nodes N` (default 3), `--store rados|file`. `--records N` instead
 * compares the memory for N and N / 10 objects, whose records are written directly into the index and share one block.
 * Needs Ceph and nbdcopy.
 */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { startCeph, startManager, stopCeph } from '../chaos/ceph/cluster.ts';
import type { SiteBackup } from '../src/api/backups/site.ts';
import { measureDirectory, measurePools } from './disks/counters.ts';
import type { BenchResult } from './main.ts';
import { collect } from './support/collection.ts';
import { figure, note } from './support/figures.ts';
import { createDirectory, interruptible, type Undoing, withScope } from './support/interruptible.ts';
import { fillIndex, nameAt } from './support/objects/fill.ts';
import { killWhen, type Measured, measure } from './support/site/commands.ts';
import { expectEqual, takeInventory } from './support/site/inventory.ts';
import { BUSY, expectConsistent, underLoad } from './support/site/load.ts';
import { populate, type SiteSize } from './support/site/populate.ts';
import { Site } from './support/site/site.ts';

const MIB = 1024 ** 2;
const SPACE = { of: 'ratio', limit: 1.2 } as const;

type Commands = ReturnType<typeof createTarget>;
type Original = Awaited<ReturnType<typeof backUp>>;

export function run(args: readonly string[]): Promise<BenchResult[]> {
  const { values } = parseArgs({
    args: [...args],
    options: {
      scale: { type: 'string', default: '1' },
      nodes: { type: 'string', default: '3' },
      store: { type: 'string', default: 'rados' },
      records: { type: 'string' },
    },
  });
  const scaled = (full: number, least: number) => Math.max(least, Math.round(full * Number(values.scale)));
  const size = {
    imageBytes: scaled(16, 4) * 4 * MIB,
    clones: scaled(100, 9),
    accounts: scaled(20, 2),
    objects: scaled(100_000, 100),
  };
  return interruptible(async (undoing) => {
    if (values.records !== undefined) return compareMemory(undoing, Number(values.records));
    const commands = createTarget(undoing);
    // The end of a scope kills its nodes and its Ceph cluster, and deletes their files.
    const withSite = <Result>(store: string, work: (site: Site) => Promise<Result>) =>
      withScope(undoing.signal, async (scope) => {
        const ceph = store === 'rados' ? ['--ceph-conf', await createCeph(scope)] : [];
        return work(await Site.start(scope, ['--nodes', values.nodes, '--store', store, ...ceph]));
      });
    const original = await withSite(values.store, (site) => backUp(site, size, commands));
    return [
      ...original.results,
      ...(await withSite('file', (site) => restoreFirstRun(site, original, commands))),
      ...(await withSite('file', (site) => restoreWithKills(site, original, commands))),
    ];
  });
}

/** Returns the arguments of `archipelago backup` for a new encrypted target. */
function createTarget({ atEnd }: Undoing) {
  const directory = createDirectory(atEnd);
  const [target, keyFile] = [join(directory, 'target'), join(directory, 'key')];
  writeFileSync(keyFile, randomBytes(32));
  return {
    create: ['create', '--all', '--to', target, '--key-file', keyFile],
    restore: ['restore', '--all', '--from', target, '--key-file', keyFile],
  };
}

async function createCeph({ atEnd }: Undoing): Promise<string> {
  const directory = createDirectory(atEnd);
  atEnd(() => stopCeph(directory, false));
  return (await startCeph({ directory, osds: 1 })).confFile;
}

async function backUp(site: Site, size: SiteSize, commands: Commands) {
  const busy = await site.addTenant(BUSY);
  const tenants = [busy, ...(await populate(site, size))];
  progress(`created ${size.clones} clones, ${size.accounts} accounts and ${size.objects} objects`);
  const create = () => measure<SiteBackup>(site, ...commands.create);
  const { result: first, steps } = await underLoad(site, busy, create);
  const firstRunAt = new Date().toISOString();
  progress(`${steps} writes, uploads and deletions ran during the backup`);
  const results = figuresOf('backup under load', first);
  await create();
  const { result: unchanged, seconds } = await create();
  const sentPercent = (100 * unchanged.transferredBytes) / first.result.transferredBytes;
  results.push(
    figure('backup under load: sent', first.result.transferredBytes / MIB, null, 'MiB', null),
    figure('unchanged backup', seconds, null, 's', null),
    figure('unchanged backup: read', unchanged.readBytes, null, 'bytes', { of: 'ours', limit: 0 }),
    figure('unchanged backup: sent', sentPercent, null, '%', { of: 'ours', limit: 1 }),
  );
  const inventory = await takeInventory(site, tenants, false);
  progress(`recorded ${inventory.size} items`);
  return { results, size, busy, tenants, firstRunAt, inventory, space: await measureSpace(site) };
}

async function restoreFirstRun(site: Site, original: Original, commands: Commands): Promise<BenchResult[]> {
  const results = figuresOf('restore', await measure(site, ...commands.restore, '--at', original.firstRunAt));
  results.push(...(await compareSpace('restore', site, original)));
  expectEqual(original.inventory, await takeInventory(site, original.tenants, true), (item) => !item.includes(BUSY));
  await expectConsistent(site, original.busy);
  progress('the restored site is equal, and consistent where it was changing');
  return results;
}

/** One kill interrupts the objects, and one the volumes. The second also kills the nodes. */
async function restoreWithKills(site: Site, original: Original, commands: Commands): Promise<BenchResult[]> {
  const { admin, cluster } = site;
  const { objects, clones } = original.size;
  await killWhen(site, commands.restore, async () => {
    const accounts = await admin.request('listAccounts');
    return accounts.reduce((sum, account) => sum + (account.objects ?? 0), 0) >= objects / 3;
  });
  await killWhen(site, commands.restore, async () => {
    return (await admin.request('listVolumes', { query: { fields: 'id', search: 'clone' } })).length >= clones / 3;
  });
  await cluster.killAll();
  await cluster.up();
  const results = figuresOf('restore after two kills', await measure(site, ...commands.restore));
  results.push(...(await compareSpace('restore after two kills', site, original)));
  expectEqual(original.inventory, await takeInventory(site, original.tenants, true));
  progress('the restored site is equal');
  return results;
}

async function compareMemory({ signal }: Undoing, count: number): Promise<BenchResult[]> {
  const tenth = await withScope(signal, (scope) => roundTrip(scope, Math.ceil(count / 10)));
  const full = await withScope(signal, (scope) => roundTrip(scope, count));
  return (['backup', 'restore'] as const).flatMap((step) => figuresOf(`${step} of ${count}`, full[step], tenth[step]));
}

async function roundTrip(undoing: Undoing, count: number) {
  const commands = createTarget(undoing);
  const site = await Site.start(undoing, ['--nodes', '1']);
  const template = { account: 'tenant', container: 'templates', name: 'one' };
  const tenant = await site.addTenant(template.account);
  const { sdk } = await site.connect(tenant);
  for (const Bucket of [template.container, 'filled']) await sdk.createBucket({ Bucket });
  const Body = randomBytes(512).toString('hex');
  await sdk.putObject({ Bucket: template.container, Key: template.name, Body });
  // This writes a checkpoint.
  await collect(site.admin);
  await site.cluster.down();
  await fillIndex(site.config, { template, container: 'filled', count, sharesBlocks: true });
  await site.cluster.up();
  const backup = await measure(site, ...commands.create);
  await site.cluster.killAll();
  const restored = await Site.start(undoing, ['--nodes', '1']);
  const restore = await measure(restored, ...commands.restore);
  assert.equal((await restored.admin.request('getQuota', { account: tenant.account })).usedObjects, count + 1);
  assert.equal((await (await restored.connect(tenant)).bulk.ask('GET', `filled/${nameAt(0)}`)).text, Body);
  return { backup, restore };
}

/**
 * Both figures leave out garbage, of which the load has created some. Only the allocated space is comparable between
 * stores: on Ceph, `store usage` reports small objects without their rounding to the allocation unit.
 */
async function measureSpace({ admin, config: { store } }: Site) {
  const { totalBytes, unreferencedBytes } = await admin.request('storeUsage', { query: { maxAgeMs: 0 } });
  progress(`the store has ${(unreferencedBytes / MIB).toFixed(1)} MiB of garbage`);
  assert(store.kind !== 'memory');
  const { bytes } = store.kind === 'file' ? measureDirectory(store.directory) : await measureCeph(store.cephConf);
  return { allocatedMib: (bytes - unreferencedBytes) / MIB, reportedMib: (totalBytes - unreferencedBytes) / MIB };
}

async function measureCeph(confFile: string) {
  await startManager({ confFile });
  return measurePools(confFile, 'blocks', 'maps');
}

async function compareSpace(name: string, site: Site, { space }: Original): Promise<BenchResult[]> {
  const { allocatedMib, reportedMib } = await measureSpace(site);
  return [
    figure(`${name}: space`, allocatedMib, space.allocatedMib, 'MiB', SPACE),
    figure(`${name}: store usage`, reportedMib, space.reportedMib, 'MiB', null),
  ];
}

function figuresOf(name: string, { seconds, peakMib }: Measured<unknown>, peer?: Measured<unknown>): BenchResult[] {
  return [
    figure(name, seconds, peer?.seconds ?? null, 's', null),
    figure(`${name}: memory of the command`, peakMib.command, peer?.peakMib.command ?? null, 'MiB', null),
    figure(`${name}: largest process of a node`, peakMib.node, peer?.peakMib.node ?? null, 'MiB', null),
    figure(`${name}: all processes`, peakMib.total, peer?.peakMib.total ?? null, 'MiB', null),
  ];
}

const progress = (text: string) => note(`after ${Math.round(process.uptime())} s: ${text}`);
