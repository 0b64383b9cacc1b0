/**
 * A volume whose log is missing or has lost a part, on the `file` store: errors instead of zeros, no garbage
 * collection, and a repair that works.
 */
import { cpSync, existsSync, rmSync, statSync, truncateSync } from 'node:fs';
import { basename, join } from 'node:path';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { filesBelow } from '../../../chaos/process/store-files.ts';
import { flush, read, write } from '../../../chaos/sim/ownership/io.ts';
import { ArchipelagoError, silentLog, Turns } from '../../../src/base/index.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import { ClosedLogs, GcCycle, OpenMap, PageCache } from '../../../src/mapper/index.ts';
import {
  type Command,
  doubtLabel,
  LATEST_LEVEL,
  LOG_IS_MISSING,
  UNKNOWN_LOG_END,
} from '../../../src/registry/index.ts';
import { type Device, IoMeter, Volumes } from '../../../src/volume/index.ts';
import { Lease } from '../../../src/volume/lease.ts';
import { freshDirectory, openFiles, removeDirectory } from '../../blocker/support.ts';
import { KIB, MIB, NOON, RegistryHarness } from '../../registry/harness.ts';

const BLOCK = 64 * KIB;

/** One node with the volume 'disk'. */
class Host {
  readonly directory = freshDirectory();
  readonly story = new RegistryHarness();
  readonly id = this.story.create('disk', { sizeBytes: MIB, blockSizeBytes: BLOCK }).id;
  readonly logs = join(this.directory, 'volumes');
  readonly meter = new IoMeter(systemClock);
  volumes!: Volumes;
  store!: Awaited<ReturnType<typeof openFiles>>;
  private readonly devices: Device[] = [];
  private stopListening = (): void => undefined;

  /** Owners act like those of 0.3.0, which neither checkpoint a new log nor record its end. */
  isOld = false;

  static async start(isOld = false): Promise<Host> {
    const host = new Host();
    host.isOld = isOld;
    host.story.do({ type: 'raiseLevel', level: LATEST_LEVEL });
    await host.boot();
    onTestFinished(async () => {
      host.story.do({ type: 'remove', id: host.id, epoch: host.record.epoch });
      await host.halt();
      for (const directory of [host.directory, `${host.directory}.saved`]) removeDirectory(directory);
    });
    return host;
  }

  get record() {
    return this.story.volume(this.id);
  }

  async boot(): Promise<void> {
    const { story } = this;
    const livenessEpoch = story.startNode('a');
    const lease = new Lease(systemClock);
    lease.extend(Number.POSITIVE_INFINITY);
    const propose = async (command: Command) => {
      await new Promise((resolve) => setImmediate(resolve));
      if (this.isOld && command.type === 'noteLog') return undefined as never;
      const result = story.apply(command);
      if ('error' in result) throw ArchipelagoError.fromBody(result.error);
      return result.ok as never;
    };
    this.store = await openFiles(this.directory);
    const volumes = new Volumes({
      node: 'a',
      livenessEpoch: () => livenessEpoch,
      registry: { propose },
      blockStore: this.store,
      takeovers: new Turns(),
      pageCache: new PageCache(),
      lease: () => lease,
      mergeRateLimiter: null,
      bootId: 'boot',
      clock: systemClock,
      log: silentLog,
      meter: this.meter,
      linkTo: () => null,
      ioTimeoutMs: 30_000,
    });
    volumes.replaceAll([...story.registry.records()]);
    this.volumes = volumes;
    this.stopListening = story.registry.onChange((change) => {
      if (change.kind === 'volume') volumes.update(change.volume);
      else if (change.kind === 'removed') volumes.remove(change.volume.id);
    });
  }

  /** Stops the node without a release. */
  async halt(): Promise<void> {
    await this.detach();
    this.stopListening();
    this.volumes.replaceAll([]);
    await this.store.close();
  }

  /** Like `halt`, but later owners are of this version. */
  async haltForUpgrade(): Promise<void> {
    await this.halt();
    this.isOld = false;
  }

  async attach(): Promise<Device> {
    const checkpoint = this.isOld ? vi.spyOn(OpenMap.prototype, 'checkpoint').mockResolvedValue(null) : null;
    const device = await this.volumes.attach('disk').finally(() => checkpoint?.mockRestore());
    this.devices.push(device);
    return device;
  }

  async detach(): Promise<void> {
    for (const device of this.devices.splice(0)) await device.close();
  }

  /** Writes the block's number plus one into it, and flushes. */
  async fill(block: number): Promise<void> {
    const device = await this.attach();
    await write(device, block * BLOCK, block + 1);
    await flush(device);
    await this.detach();
  }

  collect(): Promise<void> {
    const begun = this.story.do({
      type: 'beginCollection',
      node: 'a',
      livenessEpoch: this.story.lifeOf('a'),
      startedAt: NOON,
    });
    return new GcCycle(begun, {
      store: this.store,
      bootId: 'boot',
      closed: new ClosedLogs(),
      records: async () => [...this.story.registry.records()],
      takeOver: async (id) => void (await this.volumes.own(id)),
      mayRemove: async () => undefined,
      clock: systemClock,
      maxOperationsPerSecond: 1_000_000,
      memoryBytes: MIB,
    }).run();
  }

  /** Returns a function that undoes the damage by restoring the files. */
  damage(how: (files: { logs: string; header: string; journal: string }) => void): () => void {
    cpSync(this.logs, `${this.directory}.saved`, { recursive: true });
    const files = filesBelow(this.logs).sort();
    const last = (start: string) => files.findLast((path) => basename(path).startsWith(start)) ?? '';
    how({ logs: this.logs, header: last('header'), journal: last('journal') });
    return () => cpSync(`${this.directory}.saved`, this.logs, { recursive: true });
  }
}

const DAMAGES: Record<string, Parameters<Host['damage']>[0]> = {
  'the log is missing': ({ logs }) => {
    for (const path of new Set(filesBelow(logs).map((file) => join(file, '../../..'))))
      rmSync(path, { recursive: true });
  },
  'the header is missing': ({ header }) => rmSync(header),
  'the last segment is missing': ({ journal }) => rmSync(journal),
  'the last segment is cut': ({ journal }) => truncateSync(journal, statSync(journal).size >> 1),
};

async function expectRefusalUntilRestored(host: Host, damage: string) {
  await host.haltForUpgrade();
  const undo = host.damage(DAMAGES[damage]!);
  for (let start = 0; start < 2; start++) {
    await host.boot();
    await expect(host.collect()).rejects.toMatchObject({ code: 'corrupt' });
    await expect(host.attach()).rejects.toMatchObject({ code: 'corrupt' });
    await host.halt();
  }
  undo();
  await host.boot();
  await host.collect();
  expect(await read(await host.attach(), 0)).toBe(1);
}

describe.each([
  [false, 'released', 'the log is missing'],
  [false, 'released', 'the header is missing'],
  [false, 'killed', 'the log is missing'],
  [false, 'killed', 'the header is missing'],
  [false, 'killed', 'the last segment is missing'],
  [false, 'killed', 'the last segment is cut'],
  [true, 'released', 'the log is missing'],
  [true, 'released', 'the header is missing'],
  [true, 'killed', 'the log is missing'],
])('without a recorded end: %s, after the owner was %s, when %s', (isOld, end, damage) => {
  it('rejects clients and garbage collection across restarts, until the files are restored', async () => {
    const host = await Host.start(isOld);
    await host.fill(0);
    if (!isOld) await expect.poll(() => host.record.logEnd?.segment).toBe(1);
    if (end === 'released') await host.volumes.release(host.id);
    await expectRefusalUntilRestored(host, damage);
  });
});

describe('without a recorded end, after the only owner was killed', () => {
  it.each<[string, string, (host: Host) => Promise<unknown>]>([
    ['a snapshot', 'the log is missing', (host) => host.volumes.snapshot(host.id, 'monday')],
    ['a snapshot', 'the header is missing', (host) => host.volumes.snapshot(host.id, 'monday')],
    [
      'a checkpoint and a takeover',
      'the header is missing',
      async (host) => {
        await host.volumes.root(host.id);
        await host.halt();
        await host.boot();
        await host.fill(1);
      },
    ],
  ])('rejects clients and garbage collection after %s, while %s', async (_history, damage, prepare) => {
    const host = await Host.start(true);
    await host.fill(0);
    await prepare(host);
    await expectRefusalUntilRestored(host, damage);
  });

  it.each([
    ['before its log had settled', /^(settled|cache|mount)/],
    ['before its journal was synced', /^(journal|cache|mount)/],
  ])('collects garbage if a new volume lost its page cache %s', async (_when, lost) => {
    const host = await Host.start(true);
    await write(await host.attach(), 0, 1);
    await host.haltForUpgrade();
    for (const path of filesBelow(host.logs)) if (lost.test(basename(path))) rmSync(path);
    await host.boot();
    await host.collect();
    expect(await read(await host.attach(), 0)).toBe(0);
  });

  it('takes no snapshot from before a revert as evidence of the new log', async () => {
    const host = await Host.start(true);
    await host.fill(0);
    const snapshot = await host.volumes.snapshot(host.id, 'monday');
    await host.volumes.release(host.id);
    await host.haltForUpgrade();
    host.story.do({ type: 'revert', id: host.id, epoch: host.record.epoch, snapshotId: snapshot.id });
    host.story.acquire(host.id, 'a');
    await host.boot();
    await host.collect();
    expect(await read(await host.attach(), 0)).toBe(1);
  });
});

it('serves a repaired volume without a restart', async () => {
  const host = await Host.start();
  await host.fill(2);
  await host.volumes.release(host.id);
  const undo = host.damage(DAMAGES['the header is missing']!);
  await expect(host.attach()).rejects.toMatchObject({ code: 'corrupt' });
  undo();
  expect(await read(await host.attach(), 2 * BLOCK)).toBe(3);
});

it('has a checkpoint and a record of its log when the first client is admitted', async () => {
  const host = await Host.start();
  await host.attach();
  expect(host.record.logEnd).toMatchObject({ segment: 0 });
  expect(await host.store.readHeader(host.id)).not.toBeNull();
});

it('records the end of a log of 0.3.0 when the volume is first opened', async () => {
  const host = await Host.start(true);
  await host.fill(0);
  expect(host.record).not.toHaveProperty('logEnd');
  await host.haltForUpgrade();
  await host.boot();
  expect(await read(await host.attach(), 0)).toBe(1);
  expect(host.record.logEnd).toHaveProperty('segment');
});

it('opens a never-written volume whose owners all died before they created its log', async () => {
  const host = await Host.start();
  await host.halt();
  for (let owner = 0; owner < 3; owner++) {
    host.story.startNode('a');
    host.story.acquire(host.id, 'a');
  }
  await host.boot();
  await host.collect();
  expect(await read(await host.attach(), 0)).toBe(0);
});

it('serves a new volume in a store that has no space for its first checkpoint', async () => {
  const host = await Host.start();
  const takeOver = host.store.takeOver.bind(host.store);
  vi.spyOn(host.store, 'takeOver').mockImplementation(async (...given) => {
    const takeover = await takeOver(...given);
    vi.spyOn(takeover.store, 'writeHeader').mockRejectedValue(new ArchipelagoError('no-space', 'the store is full'));
    return takeover;
  });
  expect(await read(await host.attach(), 0)).toBe(0);
});

it('starts a new log after a revert', async () => {
  const host = await Host.start();
  await host.fill(0);
  const snapshot = await host.volumes.snapshot(host.id, 'monday');
  await host.volumes.release(host.id);
  host.story.do({ type: 'revert', id: host.id, epoch: host.record.epoch, snapshotId: snapshot.id });
  await host.collect();
  expect(await read(await host.attach(), 0)).toBe(1);
});

it('serves what is left of a journal once the loss is accepted', async () => {
  const host = await Host.start();
  await host.fill(0);
  await host.volumes.root(host.id);
  await host.fill(1);
  await expect.poll(() => host.record.logEnd?.segment).toBe(2);
  await host.halt();
  host.damage(DAMAGES['the last segment is missing']!);
  await host.boot();
  await expect(host.attach()).rejects.toMatchObject({ code: 'corrupt' });
  host.story.do({ type: 'forgetLog', id: host.id, epoch: host.record.epoch });
  const device = await host.attach();
  expect([await read(device, 0), await read(device, BLOCK)]).toEqual([1, 0]);
  expect(host.record.logEnd).not.toBeNull();
});

it('neither serves nor snapshots a doubtful volume, and gives it no empty log', async () => {
  const host = await Host.start();
  host.story.do({ type: 'label', id: host.id, labels: doubtLabel(LOG_IS_MISSING) });
  const refusal = {
    code: 'conflict',
    message: expect.stringContaining(LOG_IS_MISSING),
    hint: expect.stringContaining('volume accept'),
  };
  await expect(host.attach()).rejects.toMatchObject(refusal);
  await expect(host.volumes.snapshot(host.id, 'monday')).rejects.toMatchObject(refusal);
  await expect(host.volumes.own(host.id)).rejects.toMatchObject({ code: 'corrupt' });
  expect(existsSync(join(host.logs, '0000000000000001'))).toBe(false);
});

it('records the end of an adopted log when the volume is first opened', async () => {
  const host = await Host.start();
  await host.fill(0);
  await host.halt();
  host.story.do({ type: 'noteLog', id: host.id, epoch: host.record.epoch, end: UNKNOWN_LOG_END });
  await host.boot();
  await host.volumes.own(host.id);
  expect(host.record.logEnd).not.toEqual(UNKNOWN_LOG_END);
});

it('records a refused attach for the health assessment, until one succeeds', async () => {
  const host = await Host.start();
  const refusals = () => host.meter.failedVolumes('attach', Number.POSITIVE_INFINITY);
  await host.fill(0);
  await host.volumes.release(host.id);
  await host.halt();
  const undo = host.damage(DAMAGES['the header is missing']!);
  await host.boot();
  await expect(host.attach()).rejects.toThrow();
  expect(refusals()).toMatchObject([{ id: host.id, code: 'corrupt' }]);
  await host.halt();
  undo();
  await host.boot();
  await host.attach();
  expect(refusals()).toEqual([]);
});
