/**
 * Clones stay thin: which partial blocks a node merges, and what its store holds afterwards. Blocks have a sixteenth of
 * the default size, and so do the limits.
 */
import { expect, test, vi } from 'vitest';
import { ManualClock } from '../../chaos/sim/manual-clock.ts';
import { submit, write } from '../../chaos/sim/ownership/io.ts';
import {
  ArchipelagoError,
  BACKUP_BASE_LABEL,
  BACKUP_SESSION_LABEL,
  backupSnapshotName,
  DRILL_LABEL,
  type Generation,
  Prng,
  silentLog,
  Turns,
} from '../../src/base/index.ts';
import { type ObjectName, openMemoryStore, storeCall } from '../../src/blocker/index.ts';
import { systemClock } from '../../src/daemon/clock.ts';
import { ClosedLogs, GcCycle, MapBuilder, PageCache, samePage } from '../../src/mapper/index.ts';
import { type Command, LATEST_LEVEL, type VolumeRecord } from '../../src/registry/index.ts';
import { IO_READ, IO_WRITE, IO_ZERO } from '../../src/volume/device.ts';
import { ClockedMergeRateLimiter, type Device, Volumes } from '../../src/volume/index.ts';
import { Lease } from '../../src/volume/lease.ts';
import { withoutZeros } from '../../src/volume/serving/own-object.ts';
import { KIB, MIB, NOON, RegistryHarness } from '../registry/harness.ts';

const BLOCK = 256 * KIB;
const SUB = BLOCK / 64;
const BLOCKS = 4;

const nextTurn = () => new Promise((resolve) => setImmediate(resolve));

/** One node with a memory store and a manual clock. */
class Host {
  readonly store = openMemoryStore();
  readonly harness = new RegistryHarness();
  readonly clock = new ManualClock();
  readonly limiter = new ClockedMergeRateLimiter(this.clock, 2 ** 60);
  readonly pauses = vi.spyOn(this.limiter, 'pause');
  readonly volumes: Volumes;
  damagedIndex: number | null = null;
  level: number = LATEST_LEVEL;
  private readonly devices = new Map<string, Device>();

  constructor() {
    const { harness } = this;
    harness.do({ type: 'raiseLevel', level: LATEST_LEVEL });
    const livenessEpoch = harness.startNode('a');
    const lease = new Lease(this.clock);
    lease.extend(Number.POSITIVE_INFINITY);
    const propose = async (command: Command) => {
      await nextTurn();
      const result = harness.apply(command);
      if ('error' in result) throw ArchipelagoError.fromBody(result.error);
      return result.ok as never;
    };
    vi.spyOn(this.limiter, 'take').mockResolvedValue();
    this.volumes = new Volumes({
      node: 'a',
      livenessEpoch: () => livenessEpoch,
      registry: { propose },
      level: () => this.level,
      blockStore: this.store,
      takeovers: new Turns(),
      pageCache: new PageCache(),
      lease: () => lease,
      mergeRateLimiter: this.limiter,
      isOnDamageRecord: ({ index }) => index === this.damagedIndex,
      bootId: 'boot',
      clock: this.clock,
      log: silentLog,
      linkTo: () => null,
      ioTimeoutMs: 30_000,
    });
    harness.registry.onChange((change) => {
      if (change.kind === 'volume') this.volumes.update(change.volume);
      else if (change.kind === 'removed') this.volumes.remove(change.volume.id);
    });
  }

  /** Returns a host with the volume 'source', which is full of ones, and its snapshot 'image'. */
  static async withImage(blocks = BLOCKS): Promise<Host> {
    const host = new Host();
    host.harness.create('source', { sizeBytes: blocks * BLOCK, blockSizeBytes: BLOCK });
    await host.write('source', 0, 1, blocks * BLOCK);
    await host.snapshot('source', 'image');
    return host;
  }

  record(name: string): VolumeRecord {
    return this.harness.registry.byName(name) as VolumeRecord;
  }

  async device(name: string): Promise<Device> {
    const device = this.devices.get(name) ?? (await this.volumes.attach(name));
    this.devices.set(name, device);
    return device;
  }

  async write(name: string, offset: number, value: number, length = 512): Promise<void> {
    await write(await this.device(name), offset, value, length);
  }

  /** Writes one sector into the given sub-block of each block. */
  async touch(name: string, subBlock: number): Promise<void> {
    for (let block = 0; block < BLOCKS; block++) await this.write(name, block * BLOCK + subBlock * SUB, 2);
  }

  /** Returns the sub-blocks of the first block that are not all ones. */
  async changed(name: string): Promise<number[]> {
    const data = new Uint8Array(BLOCK);
    await submit(await this.device(name), IO_READ, 0, data);
    const ones = Buffer.alloc(SUB, 1);
    return [...Array(64).keys()].filter((sub) => !ones.equals(data.subarray(sub * SUB, (sub + 1) * SUB)));
  }

  async snapshot(volume: string, name: string): Promise<void> {
    await this.volumes.snapshot(this.record(volume).id, name);
  }

  clone(snapshot: string, name: string): void {
    this.harness.do({ type: 'clone', snapshotId: this.record(snapshot).id, name, sizeBytes: null, createdAt: NOON });
  }

  label(name: string, labels: Record<string, string>): void {
    this.harness.do({ type: 'label', id: this.record(name).id, labels });
  }

  root(name: string) {
    return this.volumes.root(this.record(name).id);
  }

  /** Returns true if the volume counts as unwritten since the snapshot with this root. */
  async hasDataOf(name: string, { root }: Pick<VolumeRecord, 'root'>): Promise<boolean> {
    return (await this.volumes.roots(this.record(name).id)).some((each) => samePage(each, root));
  }

  async close(name: string): Promise<void> {
    await this.devices.get(name)?.close();
    this.devices.delete(name);
    if (this.record(name).owner !== null) await this.volumes.release(this.record(name).id);
  }

  async remove(...names: string[]): Promise<void> {
    for (const name of names) {
      await this.close(name);
      const { id, epoch } = this.record(name);
      this.harness.do({ type: 'remove', id, epoch });
    }
  }

  async revert(name: string, snapshot: string): Promise<void> {
    await this.close(name);
    const { id, epoch } = this.record(name);
    this.harness.do({ type: 'revert', id, epoch, snapshotId: this.record(snapshot).id });
  }

  /** Leaves this much free in a store that has much other data. */
  async limitSpace(freeBytes: number): Promise<void> {
    const limitBytes = (await this.usedBytes()) + freeBytes;
    vi.spyOn(this.store, 'status').mockImplementation(async () => {
      const availableBytes = limitBytes - (await this.usedBytes());
      return { kind: 'memory', location: '', usedBytes: 20 * BLOCK, availableBytes };
    });
  }

  async wait(minutes: number): Promise<void> {
    for (let step = 0; step < 6 * minutes; step++) {
      this.clock.advance(10_000);
      for (let turn = 0; turn < 10; turn++) await nextTurn();
    }
  }

  private async objects(): Promise<ObjectName[]> {
    const names: ObjectName[] = [];
    for await (const batch of this.store.list('object', () => true)) names.push(...batch);
    return names;
  }

  /** Counts the sub-blocks that hold data, because the memory store allocates in larger units. */
  async usedBytes(): Promise<number> {
    const bytes = new Uint8Array(BLOCK);
    let used = 0;
    for (const { generation, index } of await this.objects()) {
      const object = this.store.immutableObject(generation, index);
      await storeCall((waiter) => object.read(0, bytes, waiter));
      object.release();
      for (const run of withoutZeros({ offset: 0, bytes }, SUB)) used += run.bytes.byteLength;
    }
    return used;
  }

  /** Returns by how many whole blocks the store grows within ten minutes. */
  async growth(): Promise<number> {
    const before = await this.usedBytes();
    await this.wait(10);
    return Math.round(((await this.usedBytes()) - before) / BLOCK);
  }

  /** Runs a GC cycle, and returns the number of block objects that are left. */
  async collect(): Promise<number> {
    const { harness, store } = this;
    const livenessEpoch = harness.lifeOf('a');
    await new GcCycle(harness.do({ type: 'beginCollection', node: 'a', livenessEpoch, startedAt: NOON }), {
      store,
      bootId: 'boot',
      closed: new ClosedLogs(),
      records: async () => [...harness.registry.records()],
      takeOver: async () => undefined,
      mayRemove: async () => undefined,
      clock: systemClock,
      maxOperationsPerSecond: 1_000_000,
      memoryBytes: MIB,
    }).run();
    return (await this.objects()).length;
  }
}

test.each([
  ['the same blocks', 50, 0],
  ['other blocks', 50, 50],
  ['a few blocks', 4, 0],
])('100 scattered writes to a clone stay small, and so do 100 more to %s after a snapshot', async (_, blocks, next) => {
  const host = await Host.withImage(blocks + next);
  const prng = new Prng(1);
  const before = await host.usedBytes();
  const scatter = async (firstBlock: number) => {
    for (let i = 0; i < 100; i++)
      await host.write('vm', (firstBlock + (i % blocks)) * BLOCK + prng.below(512) * 512, 2);
    await host.wait(10);
    return (await host.usedBytes()) - before;
  };
  host.clone('image', 'vm');
  expect(await scatter(0)).toBeLessThan((10 * MIB) / 16);
  await host.snapshot('vm', 'night');
  expect(await scatter(next)).toBeLessThan((25 * MIB) / 16);
});

test('an idle clone is not scanned again, also when an unrelated snapshot is removed', async () => {
  const host = await Host.withImage();
  host.clone('image', 'vm');
  await host.touch('vm', 3);
  await host.snapshot('source', 'other');
  await host.wait(1);
  host.pauses.mockClear();
  await host.remove('other');
  await host.wait(10);
  expect(host.pauses).not.toHaveBeenCalled();
});

test('a base on the damage record is not merged until it is cleared', async () => {
  const host = await Host.withImage();
  host.damagedIndex = 1;
  await host.touch('source', 3);
  await host.remove('image');
  expect(await host.growth()).toBe(BLOCKS - 1);
  host.damagedIndex = null;
  host.volumes.damageCleared();
  expect(await host.growth()).toBe(1);
});

test('the bases of a removed image are freed when one clone is left, and not before', async () => {
  const host = await Host.withImage();
  for (const name of ['vm', 'sibling', 'unopened']) host.clone('image', name);
  await host.touch('vm', 3);
  await host.touch('sibling', 4);
  for (const name of ['image', 'source', 'unopened']) {
    await host.remove(name);
    expect(await host.growth(), `without ${name}`).toBe(0);
  }
  await host.remove('sibling');
  expect(await host.collect()).toBe(2 * BLOCKS);
  await host.wait(1);
  const { wanted, cycle } = host.harness.registry.collection();
  expect(wanted).toBeGreaterThan(cycle);
  expect(await host.collect()).toBe(BLOCKS);
  expect(await host.changed('vm')).toEqual([3]);
});

test('a volume and its clone stay thin after the snapshot between them is removed', async () => {
  const host = await Host.withImage();
  host.clone('image', 'vm');
  await host.remove('image');
  await host.touch('vm', 3);
  await host.touch('source', 4);
  expect(await host.growth()).toBe(0);
});

test('a removal while the volume is closed is noticed when it is opened', async () => {
  const host = await Host.withImage();
  await host.touch('source', 3);
  await host.snapshot('source', 'night');
  await host.close('source');
  await host.remove('image', 'night');
  await host.device('source');
  await host.wait(1);
  expect(await host.collect()).toBe(BLOCKS);
  expect(await host.changed('source')).toEqual([3]);
});

test('a revert of the last other user lets a base be freed', async () => {
  const host = new Host();
  host.harness.create('source', { sizeBytes: BLOCKS * BLOCK, blockSizeBytes: BLOCK });
  await host.snapshot('source', 'empty');
  await host.write('source', 0, 1, BLOCKS * BLOCK);
  await host.snapshot('source', 'image');
  host.clone('image', 'vm');
  await host.touch('vm', 3);
  await host.remove('image');
  await host.close('source');
  expect(await host.growth()).toBe(0);
  const { id, epoch } = host.record('source');
  host.harness.do({ type: 'revert', id, epoch, snapshotId: host.record('empty').id });
  await host.wait(1);
  expect(await host.collect()).toBe(BLOCKS);
});

test('the writes between nightly snapshots copy nothing until the block needs a fold', async () => {
  const host = await Host.withImage(BLOCKS);
  host.clone('image', 'vm');
  const copied: number[] = [];
  for (let night = 0; night < 10; night++) {
    const before = await host.usedBytes();
    await host.write('vm', 4 * night * SUB, 2, 4 * SUB);
    await host.wait(1);
    copied.push(((await host.usedBytes()) - before) / SUB);
    await host.snapshot('vm', `night-${night}`);
  }
  expect(copied).toEqual([4, 4, 4, 4, 4, 4, 4, 20, 4, 4]);
  expect(await host.changed('vm')).toEqual([...Array(40).keys()]);
  expect(await host.changed('night-1')).toEqual([...Array(8).keys()]);
});

test("a half-written block is merged if only the volume's snapshots use its base, so a rotation frees it", async () => {
  const host = await Host.withImage();
  await host.write('source', 0, 2, 32 * SUB);
  await host.write('source', BLOCK, 2, 31 * SUB);
  await host.wait(1);
  await host.snapshot('source', 'night');
  await host.remove('image');
  expect(await host.growth()).toBe(0);
  // Only the second block still has two objects.
  expect(await host.collect()).toBe(BLOCKS + 1);
});

test('removing the snapshots of a clone frees what it has overwritten, and copies nothing of its image', async () => {
  const host = await Host.withImage();
  host.clone('image', 'vm');
  const nights = [0, 1, 2, 3];
  for (const night of nights) {
    await host.write('vm', 6 * night * SUB, 2, 8 * SUB);
    await host.snapshot('vm', `night-${night}`);
  }
  await host.wait(1);
  expect(await host.usedBytes()).toBe(BLOCKS * BLOCK + 32 * SUB);
  await host.remove(...nights.map((night) => `night-${night}`));
  await host.wait(1);
  // The last night's object has no dead units, and stays.
  expect(await host.collect()).toBe(BLOCKS + 2);
  expect(await host.usedBytes()).toBe(BLOCKS * BLOCK + 26 * SUB);
  expect(await host.changed('vm')).toEqual([...Array(26).keys()]);
  host.pauses.mockClear();
  await host.wait(10);
  expect(host.pauses).not.toHaveBeenCalled();
});

test.each([
  ['before', 1],
  ['after', 0],
])('a mostly dead source is merged %s the next snapshot, so a rotation frees it', async (_, idleMinutes) => {
  const host = await Host.withImage();
  host.clone('image', 'vm');
  for (let night = 0; night < 6; night++) {
    await host.write('vm', 0, 2, (24 - Math.min(night, 3)) * SUB);
    await host.wait(idleMinutes);
    await host.snapshot('vm', `night-${night}`);
    if (night > 0) await host.remove(`night-${night - 1}`);
    await host.wait(1);
  }
  await host.collect();
  // Without merges, three objects would stay for one sub-block each, and the clone would take 90.
  expect((await host.usedBytes()) - BLOCKS * BLOCK).toBeLessThanOrEqual(48 * SUB);
  expect(await host.changed('vm')).toEqual([...Array(24).keys()]);
});

test.each([
  ['a running backup', { [BACKUP_SESSION_LABEL]: 'a/1' }, 'a write'],
  ['the last backup', { [`${BACKUP_BASE_LABEL}target`]: 'id' }, 'a write'],
  ['the last backup', { [`${BACKUP_BASE_LABEL}target`]: 'id' }, 'its removal'],
])('at level 7, a volume keeps the root of %s (%j) until %s', async (_, labels, end) => {
  const host = await Host.withImage();
  host.level = 7;
  await host.write('source', 0, 2, 40 * SUB);
  await host.snapshot('source', 'backup');
  host.label('backup', labels);
  await host.wait(1);
  expect(await host.root('source')).toEqual(host.record('backup').root);
  host.pauses.mockClear();
  await host.wait(10);
  expect(host.pauses).not.toHaveBeenCalled();
  await (end === 'a write' ? host.write('source', BLOCK, 2) : host.remove('backup'));
  const before = await host.usedBytes();
  await host.wait(1);
  expect(await host.usedBytes()).toBeGreaterThanOrEqual(before + (64 - 40) * SUB);
});

test("at level 7, a volume keeps the root of a backup's snapshot that has no label yet", async () => {
  const host = await Host.withImage();
  host.level = 7;
  const name = backupSnapshotName('source', '0123456789abcdef');
  await host.write('source', 0, 2, 40 * SUB);
  await host.snapshot('source', name);
  await host.wait(1);
  expect(await host.root('source')).toEqual(host.record(name).root);
});

test.each([
  [LATEST_LEVEL, 2],
  [7, 4],
])('at level %i, a job that is backed up at once takes at most %i times its size', async (level, factor) => {
  const host = await Host.withImage(1);
  host.level = level;
  const unwritten: boolean[] = [];
  const usedBytes: number[] = [];
  for (let night = 0; night < 9; night++) {
    await host.write('source', 0, 2 + night, (60 - night) * SUB);
    await host.snapshot('source', `night-${night}`);
    host.label(`night-${night}`, { [`${BACKUP_BASE_LABEL}target`]: 'id' });
    await host.remove(night === 0 ? 'image' : `night-${night - 1}`);
    await host.wait(2);
    unwritten.push(await host.hasDataOf('source', host.record(`night-${night}`)));
    await host.collect();
    usedBytes.push(await host.usedBytes());
  }
  // Without a merge, the objects of up to eight nights would stay.
  expect(Math.max(...usedBytes)).toBeLessThanOrEqual(factor * BLOCK);
  expect(unwritten.indexOf(false)).toBe(level === 7 ? 2 : -1);
  expect(await host.changed('source')).toEqual([...Array(60).keys()]);
});

/** The volume 'source' is unwritten since its snapshot 'backup', and a merge has changed its map. */
async function mergedAfterBackup() {
  const host = await Host.withImage();
  await host.write('source', 2 * BLOCK, 2);
  await host.write('source', 0, 2, 40 * SUB);
  await host.snapshot('source', 'backup');
  await host.wait(1);
  const backup = host.record('backup');
  expect(await host.root('source')).not.toEqual(backup.root);
  expect(await host.hasDataOf('source', backup)).toBe(true);
  return { host, backup, id: host.record('source').id };
}

test.each([
  ['a write in place', (host: Host) => host.write('source', 50 * SUB, 3)],
  [
    'a discard in place',
    async (host: Host) => submit(await host.device('source'), IO_ZERO, 50 * SUB, new Uint8Array(SUB)),
  ],
  ['a write to another block', (host: Host) => host.write('source', BLOCK, 3)],
  [
    'a shrink',
    (host: Host) => host.volumes.resize(host.record('source').id, { sizeBytes: BLOCK, shrink: true, force: true }),
  ],
])('a content root survives its owner, until %s', async (_, change) => {
  const { host, backup } = await mergedAfterBackup();
  await host.close('source');
  expect(await host.hasDataOf('source', backup)).toBe(true);
  await change(host);
  expect(await host.hasDataOf('source', backup)).toBe(false);
  await host.close('source');
  await host.wait(1);
  expect(await host.hasDataOf('source', backup)).toBe(false);
});

test('a volume has the data of each snapshot between its merges', async () => {
  const { host, backup } = await mergedAfterBackup();
  await host.snapshot('source', 'later');
  const later = host.record('later');
  await host.remove('image', 'backup', 'later');
  await host.wait(1);
  const roots = await host.volumes.roots(host.record('source').id);
  expect(roots).toEqual([backup.root, later.root, expect.not.objectContaining(later.root!)]);
});

test.each([false, true])('a removal that requires a content root notices a write in place: %s', async (isWritten) => {
  const { host, backup, id } = await mergedAfterBackup();
  if (isWritten) await host.write('source', 50 * SUB, 3);
  await host.close('source');
  const options = { trash: { removedAt: NOON, retentionMs: 1000 }, unchanged: { root: backup.root } };
  const removal = host.volumes.removeVolume(id, options);
  await (isWritten ? expect(removal).rejects.toThrow('may have been written') : removal);
});

test.each([
  ['a drill', IO_WRITE, SUB, BLOCKS],
  ['a promotion', IO_WRITE, BLOCK, BLOCKS - 1],
  ['a promotion', IO_ZERO, BLOCK, BLOCKS - 1],
] as const)(
  'at level 7, the volume of %s keeps its root until a request of kind %i with %i bytes',
  async (kind, io, length, merged) => {
    const host = await Host.withImage();
    host.level = 7;
    await host.touch('source', 3);
    await host.snapshot('source', 'replica');
    host.clone('replica', 'vm');
    const { root, sizeBytes } = host.record('vm');
    if (kind === 'a drill') host.label('vm', { [DRILL_LABEL]: 'true' });
    await host.remove('source', 'image', 'replica');
    await host.device('vm');
    const restoredState = { snapshotAt: NOON, root, sizeBytes, isPromoted: true };
    if (kind === 'a promotion') host.volumes.update({ ...host.record('vm'), restoredState });
    await host.wait(1);
    expect(await host.root('vm')).toEqual(root);
    await submit(await host.device('vm'), io, 0, new Uint8Array(length).fill(2));
    expect(await host.growth()).toBe(merged);
  },
);

test('removing the snapshots of a reverted volume frees what it had overwritten', async () => {
  const host = await Host.withImage();
  const nights = [0, 1, 2, 3];
  for (const night of nights) {
    await host.write('source', 6 * night * SUB, 2, 8 * SUB);
    await host.snapshot('source', `night-${night}`);
  }
  await host.revert('source', 'night-3');
  await host.device('source');
  await host.wait(1);
  expect(await host.usedBytes()).toBe(BLOCKS * BLOCK + 32 * SUB);
  await host.remove(...nights.map((night) => `night-${night}`));
  await host.wait(1);
  await host.collect();
  expect(await host.usedBytes()).toBe(BLOCKS * BLOCK + 26 * SUB);
  await host.remove('image');
  await host.wait(1);
  expect(await host.collect()).toBe(BLOCKS);
  expect(await host.changed('source')).toEqual([...Array(26).keys()]);
});

test('discarding the same range after every snapshot copies the rest of the block only once', async () => {
  const host = await Host.withImage(1);
  const device = await host.device('source');
  for (const night of [0, 1, 2, 3]) {
    await submit(device, IO_ZERO, 16 * SUB, new Uint8Array(48 * SUB));
    await host.wait(1);
    await host.snapshot('source', `night-${night}`);
    expect(await host.usedBytes()).toBe(BLOCK + 16 * SUB);
  }
  await host.remove('image');
  await host.collect();
  expect(await host.usedBytes()).toBe(16 * SUB);
  expect(await host.changed('source')).toEqual([...Array(64).keys()].slice(16));
});

test('a clone of an object never merges the blocks of the object', async () => {
  const host = new Host();
  const { harness, store } = host;
  const { id } = harness.do({ type: 'createTable', createdAt: NOON });
  const livenessEpoch = harness.lifeOf('a');
  const { epoch } = harness.do({
    type: 'acquire',
    id,
    node: 'a',
    livenessEpoch,
    epoch: harness.volume(id).epoch,
  }).record;
  const [upload, generation] = harness.do({ type: 'openUploads', id, epoch, count: 2 }) as [Generation, Generation];
  const blocks = [0, 1, 3, 2].map((index) => ({ generation: upload, index }));
  for (const { index } of blocks) await store.writeBlock(upload, index, new Uint8Array(BLOCK).fill(1));
  const builder = new MapBuilder(generation);
  for (const [index, object] of blocks.entries()) builder.add(index, object);
  const { pages, root } = builder.checkpoint();
  const { store: table } = await store.takeOver(id, epoch, false);
  for (const { sequence, bytes } of pages) await table.writePage(generation, sequence, bytes);
  const sizes = { sizeBytes: BLOCKS * BLOCK, blockSizeBytes: BLOCK };
  harness.do({ type: 'cloneFile', generation, root, name: 'vm', account: '', ...sizes, createdAt: NOON });
  await host.touch('vm', 3);
  await host.snapshot('vm', 'night');
  await host.revert('vm', 'night');
  await host.touch('vm', 4);
  await host.remove('night');
  expect(await host.growth()).toBe(0);
  expect(await host.changed('vm')).toEqual([3, 4]);
});

test('GC can free the first bases while a long merge is still running', async () => {
  const blocks = 17;
  const host = await Host.withImage(blocks);
  for (let block = 0; block < blocks; block++) await host.write('source', block * BLOCK, 2);
  await host.remove('image');
  // The merge stalls when it checks the free space for its second batch.
  vi.spyOn(host.store, 'status')
    .mockResolvedValueOnce({ kind: 'memory', location: '', usedBytes: 0, availableBytes: null })
    .mockReturnValue(new Promise(() => undefined));
  await host.wait(1);
  expect(await host.collect()).toBe(blocks + 1);
});

test('while space is low, only merges that free space run, the best first, and leave some to the guests', async () => {
  const host = await Host.withImage();
  for (const [block, subBlocks] of [40, 48, 56, 48].entries())
    await host.write('source', block * BLOCK, 2, subBlocks * SUB);
  await host.limitSpace(32 * SUB);
  const before = await host.usedBytes();
  await host.wait(11);
  expect(await host.usedBytes(), 'the snapshot keeps the bases').toBe(before);
  await host.remove('image');
  const commands = vi.spyOn(host.harness, 'apply');
  await host.wait(1);
  expect(await host.usedBytes()).toBe(before + 8 * SUB);
  expect(commands).toHaveBeenCalledWith({ type: 'requestCollection' });
  for (let round = 0; round < 2; round++) {
    await host.collect();
    await host.wait(2);
  }
  expect(await host.collect()).toBe(BLOCKS);
  expect(await host.changed('source')).toEqual([...Array(40).keys()]);
});

test('a nearly full store is not filled further, is polled rarely, and is merged once it has space', async () => {
  const host = await Host.withImage();
  await host.touch('source', 3);
  await host.remove('image');
  const status = host.store.status.bind(host.store);
  const polls = vi.spyOn(host.store, 'status');
  polls.mockImplementation(async () => ({ ...(await status()), availableBytes: BLOCKS * BLOCK }));
  expect(await host.growth()).toBe(0);
  expect(polls.mock.calls.length).toBeLessThan(8);
  polls.mockRestore();
  await host.wait(10);
  expect(await host.collect()).toBe(BLOCKS);
});

test.each([
  ['shared', false, false],
  ['partial', true, false],
  ['partial and shared again', true, true],
])('a block that is %s is dropped when it is zeroed in pieces', async (_, isPartial, isSharedAgain) => {
  const host = await Host.withImage();
  if (isPartial) await host.touch('source', 60);
  if (isSharedAgain) await host.snapshot('source', 'night');
  const device = await host.device('source');
  const zero = (eighth: number) => submit(device, IO_ZERO, (eighth * BLOCK) / 8, new Uint8Array(BLOCK / 8));
  const mapped = () => host.volumes.stats([device.volumeId])[0]?.blocks;
  for (const eighth of [0, 1, 2]) await zero(eighth);
  // The write must survive the zeroing of all other pieces.
  await host.write('source', 0, 1, SUB);
  for (const eighth of [3, 4, 5, 6, 7]) await zero(eighth);
  expect(await host.changed('source')).toEqual([...Array(64).keys()].slice(1));
  await zero(0);
  expect(mapped()).toBe(BLOCKS - 1);
});
