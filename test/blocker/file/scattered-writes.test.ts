/** Writes to more objects than a process can keep open, on a simulated disk that counts calls and loses writes. */
import { beforeEach, describe, expect, it } from 'vitest';
import { FileBackend, type FileBackendOptions } from '../../../chaos/sim/file/backend.ts';
import type { FileCalls } from '../../../chaos/sim/file/calls.ts';
import { SimFile } from '../../../chaos/sim/volume/file.ts';
import type { SteppedStore } from '../../../chaos/sim/volume/setting.ts';
import { nextTurn, type Prng } from '../../../src/base/index.ts';
import { defaultDescriptorLimit, syncfsReportsErrors } from '../../../src/blocker/file/objects/descriptor-limits.ts';
import type { VolumeStore } from '../../../src/blocker/index.ts';
import {
  done,
  epochOf,
  expectBytes,
  expectCode,
  generationOf,
  pattern,
  volumeId,
} from '../../contract/store-support.ts';

const DESCRIPTORS = 16;
/** A power failure that loses all unsynced data. */
const WORST = { chance: () => false, below: () => 0 } as unknown as Prng;

let backend: FileBackend;
let store: SteppedStore;
let bounds: { -readonly [Key in keyof Bounds]: Bounds[Key] };
let counts: { objectSyncs: number; fileSystemSyncs: number; poolOpens: number };
/** The syncs of objects that wait for the test, or null if they run freely. */
let heldSyncs: (() => void)[] | null;

type Bounds = NonNullable<FileBackendOptions['bounds']>;

beforeEach(() => {
  bounds = { maxDescriptors: DESCRIPTORS, maxUnsynced: 1000, closesUnsynced: true };
  backend = new FileBackend({ bounds, plant: countCalls });
  heldSyncs = null;
  store = startProcess();
});

function startProcess(): SteppedStore {
  counts = { objectSyncs: 0, fileSystemSyncs: 0, poolOpens: 0 };
  return Object.assign(backend.open(1), { atOnce: 1 });
}

function countCalls(calls: FileCalls): void {
  const { fdatasync, open } = calls;
  const syncfs = calls.syncfs.bind(calls);
  calls.fdatasync = (fd, end) => {
    if (!calls.pathOf(fd).includes('/blocks/')) return fdatasync(fd, end);
    counts.objectSyncs++;
    return heldSyncs === null ? fdatasync(fd, end) : heldSyncs.push(() => fdatasync(fd, end));
  };
  calls.syncfs = (...call) => {
    counts.fileSystemSyncs++;
    return syncfs(...call);
  };
  calls.open = (...call) => {
    if (call[0].includes('/blocks/')) counts.poolOpens++;
    open(...call);
  };
}

async function stepUntil(isDone: () => boolean, process = store): Promise<void> {
  while (!isDone()) {
    process.step();
    await nextTurn();
  }
}

async function now<Result>(work: Promise<Result>, process = store): Promise<Result> {
  let hasEnded = false;
  const end = () => {
    hasEnded = true;
  };
  work.then(end, end);
  await stepUntil(() => hasEnded, process);
  return work;
}

async function own(volume: number, epoch = 1, clean = true, process = store): Promise<VolumeStore> {
  return (await now(process.takeOver(volumeId(volume), epochOf(epoch), clean), process)).store;
}

/** Creates or overwrites the first `count` objects of a volume. */
async function scatter(volume: VolumeStore, kind: 'create' | 'write', count: number, seed = 1): Promise<void> {
  for (let index = 0; index < count; index++) {
    const object = volume.object(generationOf(volume.volume), index);
    await now(done((waiter) => object[kind](0, pattern(seed + index, 512), waiter)));
    object.release();
  }
}

async function volumeWith(count: number, volume = 1): Promise<VolumeStore> {
  const its = await own(volume);
  await now(its.sync());
  await scatter(its, 'create', count);
  return its;
}

/** The objects of all volumes, in the order of their creation. */
function objects(): SimFile[] {
  const at = (directory: unknown, name: string) => (directory as typeof backend.disk.root).entries.get(name);
  const blocks = at(at(backend.disk.root, 'store'), 'blocks') as typeof backend.disk.root;
  return [...backend.disk.files(blocks)].filter((file) => file instanceof SimFile);
}

const openCount = () => objects().reduce((sum, { users }) => sum + users, 0);

/** Fails the write-back of a closed object, and evicts its inode with the error. */
function loseClosed(file = objects().find((each) => each.users === 0 && each.isDirty)): void {
  expect(file?.users).toBe(0);
  backend.disk.failWriteBack(file as SimFile);
  file?.forget();
}

/** Receives the file system's error, which a newly opened descriptor then does not report. */
const syncByOtherProgram = () => backend.disk.errors.tell(-1);

describe('scattered writes', () => {
  it('need no sync and no thread, and stay within the descriptor limit', async () => {
    const volume = await volumeWith(100);
    await scatter(volume, 'write', 100);
    expect(counts).toEqual({ objectSyncs: 0, fileSystemSyncs: 0, poolOpens: 0 });
    expect(openCount()).toBe(DESCRIPTORS);
  });

  it('need no sync if they spread over more volumes than there are descriptors', async () => {
    for (let volume = 1; volume <= 2 * DESCRIPTORS; volume++) await volumeWith(2, volume);
    expect(counts.objectSyncs).toBe(0);
    expect(openCount()).toBe(DESCRIPTORS);
  });

  it('survive a power failure after a flush', async () => {
    const volume = await volumeWith(40);
    await now(volume.sync());
    await scatter(volume, 'write', 40, 7);
    await now(volume.sync());
    store.die();
    backend.losePower(WORST);
    expect(objects()).toHaveLength(40);
    for (const [index, file] of objects().entries()) expectBytes(file.bytes(), pattern(7 + index, 512));
  });

  it('make only the next flush of their own volume sync the file system', async () => {
    const [modest, wide] = [await volumeWith(3, 1), await volumeWith(60, 2)];
    await now(modest.sync());
    expect(counts).toMatchObject({ objectSyncs: 3, fileSystemSyncs: 0 });
    await now(wide.sync());
    await scatter(wide, 'write', 3);
    await now(wide.sync());
    expect(counts.fileSystemSyncs).toBe(1);
  });

  it('wait for syncs at the limit on unsynced objects', async () => {
    bounds.maxUnsynced = 24;
    store = startProcess();
    const volume = await volumeWith(60);
    expect(volume.unsynced().length).toBeLessThanOrEqual(24);
  });

  it('keep every unsynced object open if syncfs reports no errors', async () => {
    Object.assign(bounds, { closesUnsynced: false, maxUnsynced: undefined });
    store = startProcess();
    await volumeWith(60);
    expect(objects().filter((file) => file.isDirty && file.users === 0)).toEqual([]);
    expect(openCount()).toBeLessThanOrEqual(DESCRIPTORS);
  });

  it('of a previous owner do not reach an object that it has to reopen', async () => {
    const stale = await volumeWith(40);
    await own(1, 2, false, startProcess());
    await expectCode(scatter(stale, 'write', 1, 9), 'stale-epoch');
    expectBytes(objects()[0]?.bytes() as Uint8Array, pattern(1, 512));
  });
});

describe('a write-back error of a closed object', () => {
  it('fails the next flush', async () => {
    const volume = await volumeWith(40);
    loseClosed();
    await expectCode(now(volume.sync()), 'io-error');
  });

  it('fails the next flush, although the flush of another volume has received it', async () => {
    const [first, second] = [await volumeWith(40, 1), await volumeWith(40, 2)];
    loseClosed();
    await expectCode(now(second.sync()), 'io-error');
    await expectCode(now(first.sync()), 'io-error');
  });

  it('fails the next flush, although another program has synced the file system', async () => {
    const volume = await volumeWith(40);
    loseClosed();
    syncByOtherProgram();
    await expectCode(now(volume.sync()), 'io-error');
  });

  it('fails the flush during which the object was closed', async () => {
    const volume = await volumeWith(12);
    const waiting: (() => void)[] = [];
    heldSyncs = waiting;
    const flush = volume.sync();
    await stepUntil(() => waiting.length > 0);
    await volumeWith(40, 2);
    loseClosed(objects()[11]);
    heldSyncs = null;
    for (const resume of waiting) resume();
    await expectCode(now(flush), 'io-error');
  });

  it('reaches the next owner after a crash', async () => {
    await volumeWith(40);
    loseClosed();
    store.die();
    store = startProcess();
    await expectCode(now((await own(1, 2, false)).sync()), 'io-error');
  });

  it('reaches an older process after a crash, although another program has synced the file system', async () => {
    const older = startProcess();
    await volumeWith(40);
    loseClosed();
    syncByOtherProgram();
    store.die();
    store = older;
    await expectCode(now((await own(1, 2, false)).sync()), 'io-error');
  });
});

describe('a handover', () => {
  /** Moves the volume to a new process with that many descriptors. */
  async function handOver(from: VolumeStore, descriptors: number): Promise<VolumeStore> {
    bounds.maxDescriptors = descriptors;
    const [next, watch] = [startProcess(), from.watchUnsynced()];
    await now(watch.seal?.() as Promise<void>);
    const names = from.unsynced();
    const hold = next.hold?.(names);
    if (hold?.isComplete === false) await now(from.sync());
    await now(from.close());
    await stepUntil(() => !store.step());
    store = next;
    const to = await own(1, from.epoch + 1);
    to.adoptUnsynced(names, hold?.release);
    return to;
  }

  it('does not sync the file system if both owners keep all objects open', async () => {
    await now((await handOver(await volumeWith(8), DESCRIPTORS)).sync());
    expect(counts).toMatchObject({ objectSyncs: 8, fileSystemSyncs: 0 });
  });

  it('fails for the loss of an object that the previous owner had closed', async () => {
    const from = await volumeWith(40);
    loseClosed();
    await expectCode(handOver(from, 1000), 'io-error');
  });

  it('fails for the loss of an object that was written and closed during the last flush', async () => {
    const from = await volumeWith(40);
    await now(from.sync());
    await scatter(from, 'write', 1);
    const waiting: (() => void)[] = [];
    heldSyncs = waiting;
    const flush = from.sync();
    await stepUntil(() => waiting.length > 0);
    await scatter(from, 'write', 40);
    heldSyncs = null;
    for (const resume of waiting) resume();
    await now(flush);
    loseClosed();
    await expectCode(handOver(from, 1000), 'io-error');
  });

  it("takes at most half of the next owner's descriptors, and returns them", async () => {
    const to = await handOver(await volumeWith(12), 8);
    expect(openCount()).toBe(4);
    await now(to.sync());
    await scatter(to, 'write', 12);
    await stepUntil(() => !store.step());
    expect(openCount()).toBe(8);
  });

  it('fails for the loss of an object that the next owner cannot open, from before its start', async () => {
    const from = await volumeWith(12);
    backend.disk.failWriteBack(objects()[11] as SimFile);
    syncByOtherProgram();
    await expectCode(handOver(from, 8), 'io-error');
  });

  it('passes on a loss that a sync of the file system has received, if the next owner dies', async () => {
    const from = await volumeWith(3);
    backend.disk.failWriteBack(objects()[0] as SimFile);
    await expectCode(now((await volumeWith(40, 2)).sync()), 'io-error');
    await handOver(from, 1000);
    store.die();
    store = startProcess();
    await expectCode(now((await own(1, 3, false)).sync()), 'io-error');
  });

  it('of many small volumes stays within the descriptor limit', async () => {
    const names = (await volumeWith(40)).unsynced();
    store.die();
    store = startProcess();
    expect(names.filter((name) => store.hold?.([name]).isComplete)).toHaveLength(DESCRIPTORS);
    expect(openCount()).toBe(DESCRIPTORS);
  });

  it('starts with a sync only if the next owner might not hold all objects', async () => {
    for (const count of [4, 5]) {
      const volume = await volumeWith(count, count);
      await now(volume.prepareHandOver?.() as Promise<void>);
      expect(volume.unsynced()).toHaveLength(count === 4 ? 4 : 0);
    }
  });

  it('keeps the objects open from the seal to its end', async () => {
    const watch = (await volumeWith(12)).watchUnsynced();
    const closedCount = () => objects().filter(({ users }, place) => place < 12 && users === 0).length;
    await watch.seal?.();
    await volumeWith(40, 2);
    expect(closedCount()).toBe(0);
    watch.close();
    await volumeWith(40, 3);
    expect(closedCount()).toBeGreaterThan(0);
  });
});

it('derives the number of descriptors from the open-file limit', () => {
  const limits = [16, 1024, 20_000, 524_288];
  expect(limits.map((limit) => defaultDescriptorLimit(true, limit))).toEqual([16, 460, 9000, 131_072]);
  expect(limits.map((limit) => defaultDescriptorLimit(false, limit))).toEqual([16, 460, 4096, 4096]);
});

it('relies on syncfs from Linux 5.8 on, and only for local file systems', () => {
  const releases = ['4.19.0-27-amd64', '5.7.19', '5.8-rc1', '5.15.0', '6.1.0'];
  expect(releases.map((release) => syncfsReportsErrors('sda1 7', release))).toEqual([false, false, true, true, true]);
  expect(syncfsReportsErrors('', '6.1.0')).toBe(false);
});
