/** The file driver with failing or slow syncs. */
import { readdirSync, rmSync, statSync } from 'node:fs';
import { dirname } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { systemFiles } from '../../../src/blocker/file/system/file-system.ts';
import type { FileVolumeStore } from '../../../src/blocker/file/volume-store.ts';
import type { BlockStore, VolumeStore } from '../../../src/blocker/index.ts';
import {
  done,
  epochOf,
  expectBytes,
  expectCode,
  generationOf,
  owner,
  pattern,
  readOf,
  volumeId,
} from '../../contract/store-support.ts';
import { FaultySyncs, freshDirectory, openFiles, removeDirectory } from '../support.ts';

const generation = generationOf(7);

let directory: string;
let syncs: FaultySyncs;
let store: BlockStore;

beforeEach(async () => {
  directory = freshDirectory();
  syncs = new FaultySyncs();
  store = await openFiles(directory, { files: syncs.files });
});

afterEach(async () => {
  syncs.resume();
  syncs.failing = null;
  await store.close();
  removeDirectory(directory);
});

async function written(volume: VolumeStore, index: number): Promise<void> {
  await done((waiter) => volume.object(generation, index).create(0, pattern(index, 512), waiter));
}

async function turns(count: number): Promise<void> {
  for (let i = 0; i < count; i++) await new Promise((resolve) => setImmediate(resolve));
}

/** Runs the event loop until the condition holds. */
async function until(condition: () => boolean): Promise<void> {
  while (!condition()) await turns(1);
}

it('a volume is removed only after its takeover has settled and creates no more files', async () => {
  syncs.holding = /directory .*volumes\/\w+\/\w+$/;
  const volume = (await owner(store)) as FileVolumeStore;
  await until(() => syncs.heldCount === 1);
  const removal = store.removeLog(volumeId(1));
  await turns(100);
  expect(readdirSync(`${directory}/volumes`)).toHaveLength(1);
  syncs.resume();
  await removal;
  expect(readdirSync(`${directory}/volumes`)).toEqual([]);
  expect(await volume.settled).toBeNull();
});

it.each([
  ['ENOENT', 'stale-epoch'],
  ['ENOSPC', 'io-error'],
] as const)('a shared directory takes no page after a header was replaced with the error %s', async (code, failure) => {
  const { promises } = systemFiles;
  const rename = async (from: string, to: string) => {
    await promises.rename(from, to);
    if (to.endsWith('/header')) throw Object.assign(new Error(code), { code });
  };
  const files = { ...systemFiles, promises: { ...promises, rename } };
  const shared = await openFiles(`${directory}/shared`, { files, sharedDirectory: true });
  const volume = await owner(shared);
  await volume.writePage(generation, 1, pattern(1, 512));
  await expectCode(volume.writeHeader(pattern(2, 64)), failure);
  // The retry of a checkpoint would truncate a page that the next owner uses.
  await expectCode(volume.writePage(generation, 1, pattern(1, 512)), failure);
  await shared.close();
});

it('a fence renames its copy only once the takeover is durable', async () => {
  await written(await owner(store), 1);
  syncs.holding = /directory .*volumes\/\w+\/\w+$/;
  const next = await owner(store, 1, 2, false);
  let fenced = false;
  const fence = done((waiter) => next.object(generation, 1).fence(waiter)).then(() => {
    fenced = true;
  });
  await until(() => syncs.heldCount > 0);
  const object = () => statSync(`${directory}/blocks/0000000000000007/00000001`).ino;
  const before = object();
  await turns(100);
  expect(fenced).toBe(false);
  expect(object()).toBe(before);
  syncs.resume();
  await fence;
  expect(object()).not.toBe(before);
});

it('an owner whose log is removed during a sync is superseded and has lost nothing', async () => {
  const { promises } = systemFiles;
  const rename = async (from: string, to: string) => {
    await promises.rename(from, to);
    rmSync(dirname(to), { recursive: true });
  };
  const slow = await openFiles(directory, { files: { ...systemFiles, promises: { ...promises, rename } } });
  const volume = await owner(slow);
  await expectCode(volume.writeHeader(pattern(1, 100)), 'stale-epoch');
  await expectCode(volume.sync(), 'stale-epoch');
  await slow.close();
});

describe('a takeover syncs nothing while guests resume', () => {
  let clock: ManualClock;
  let volume: FileVolumeStore;

  beforeEach(async () => {
    await store.close();
    clock = new ManualClock();
    store = await openFiles(directory, { files: syncs.files, clock });
    syncs.log.length = 0;
    volume = (await owner(store)) as FileVolumeStore;
    await turns(100);
    expect(syncs.log).toEqual([]);
  });

  it('but syncs soon afterwards', async () => {
    clock.advance(1000);
    expect(await volume.settled).toBeNull();
    expect(syncs.log).not.toEqual([]);
  });

  it('unless a flush waits for it', async () => {
    await volume.sync();
    expect(syncs.log).not.toEqual([]);
  });

  it('unless the volume store is closed', async () => {
    await volume.close();
    expect(await volume.settled).toBeNull();
  });
});

describe('a failed sync is fatal for the volume store', () => {
  const cases: [what: string, failing: RegExp, provoke: (volume: VolumeStore) => Promise<unknown>][] = [
    ['of an object', /data .*blocks/, (volume) => volume.sync()],
    ['of the directory of a generation', /directory .*blocks\/\w+$/, (volume) => volume.sync()],
    ['of the directory of generations', /directory .*blocks$/, (volume) => volume.sync()],
    ['of a page', /data .*pages/, (volume) => volume.sync()],
    ['of the journal', /data .*journal/, (volume) => volume.sync()],
    ['of the journal alone', /data .*journal/, (volume) => volume.syncJournal()],
    ['of a new header', /data .*header/, (volume) => volume.writeHeader(pattern(1, 10))],
    ['of the entry of a header', /directory .*volumes\/\w+\/\w+$/, (volume) => volume.writeHeader(pattern(1, 10))],
  ];
  for (const [what, failing, provoke] of cases) {
    it(what, async () => {
      const volume = await owner(store);
      await written(volume, 1);
      await volume.writePage(generation, 1, pattern(1, 100));
      await done((waiter) => volume.appendJournal(1, 0, pattern(1, 10), waiter));
      // Wait until the new log has settled, because settling syncs some of the same files.
      await until(() => syncs.log.filter((line) => line.endsWith('/volumes')).length >= 1);
      await turns(20);
      syncs.failing = failing;
      await expectCode(provoke(volume), 'io-error');
      syncs.failing = null;
      const synced = syncs.log.length;
      // The sync is not retried, because the kernel would report success.
      await expectCode(volume.sync(), 'io-error');
      await expectCode(volume.syncJournal(), 'io-error');
      await expectCode(volume.writeHeader(pattern(2, 10)), 'io-error');
      await expectCode(volume.writePage(generation, 2, pattern(1, 10)), 'io-error');
      await expectCode(readOf(volume.object(generation, 1), 0, 512), 'io-error');
      await expectCode(
        done((waiter) => volume.appendJournal(1, 10, pattern(1, 10), waiter)),
        'io-error',
      );
      for (const start of ['create', 'write'] as const) {
        await expectCode(
          done((waiter) => volume.object(generation, 1)[start](0, pattern(1, 10), waiter)),
          'io-error',
        );
      }
      expect(syncs.log).toHaveLength(synced);
      // Other volumes keep working, and so does this one under a new epoch.
      await written(await owner(store, 2, 1), 50);
      expectBytes(await readOf((await owner(store, 1, 2)).object(generation, 1), 0, 512), pattern(1, 512));
    });
  }

  it("of a dead owner's unsynced data", async () => {
    await written(await owner(store, 1, 1), 1);
    syncs.failing = /file system/;
    const volume = await owner(store, 1, 2, false);
    await expectCode(volume.sync(), 'io-error');
    await expectCode(volume.sync(), 'io-error');
  });

  it('of the copied log', async () => {
    await written(await owner(store, 1, 1), 1);
    syncs.failing = /directory .*volumes/;
    const volume = await owner(store, 1, 2);
    await expectCode(volume.syncJournal(), 'io-error');
    await expectCode(volume.sync(), 'io-error');
  });
});

describe('a sync', () => {
  it('leaves concurrent writes to the next sync, for which a concurrent call waits', async () => {
    const volume = await owner(store);
    await written(volume, 1);
    syncs.holding = /data .*blocks/;
    const first = volume.sync();
    await until(() => syncs.heldCount === 1);
    expect(volume.unsynced()).toEqual([{ generation, index: 1 }]);
    await done((waiter) => volume.object(generation, 1).write(0, pattern(9, 512), waiter));
    const ended: string[] = [];
    const later = [volume.sync(), volume.sync(), volume.sync()].map((sync) =>
      sync.then(() => void ended.push('later')),
    );
    void first.then(() => ended.push('first'));
    syncs.resume();
    syncs.holding = /data .*blocks/;
    await until(() => syncs.heldCount === 1);
    expect(ended).toEqual(['first']);
    expect(volume.unsynced()).toEqual([{ generation, index: 1 }]);
    syncs.resume();
    await Promise.all(later);
    // The three calls shared one sync.
    expect(syncs.log.filter((line) => /data .*blocks/.test(line))).toHaveLength(2);
    expect(volume.unsynced()).toEqual([]);
  });

  it('leaves a write that started before it and completed after it to the next sync', async () => {
    const volume = await owner(store);
    await written(volume, 1);
    await volume.sync();
    // Too large for a synchronous write.
    const data = pattern(3, 1 << 20);
    const writing = done((waiter) => volume.object(generation, 1).write(0, data, waiter));
    const syncing = volume.sync();
    await Promise.all([writing, syncing]);
    expect(volume.unsynced()).toEqual([{ generation, index: 1 }]);
    syncs.log.length = 0;
    await volume.sync();
    expect(syncs.log).toEqual([expect.stringMatching(/data .*blocks/)]);
  });

  it('of only the journal covers a record that a running sync has missed', async () => {
    const volume = await owner(store);
    await done((waiter) => volume.appendJournal(1, 0, pattern(1, 10), waiter));
    await volume.sync();
    await done((waiter) => volume.appendJournal(1, 10, pattern(1, 10), waiter));
    syncs.holding = /data .*journal/;
    const first = volume.sync();
    await until(() => syncs.heldCount === 1);
    let isCovered = false;
    const alone = volume.syncJournal().then(() => {
      isCovered = true;
    });
    await turns(20);
    expect(isCovered).toBe(false);
    syncs.resume();
    await Promise.all([first, alone]);
  });

  it('fails if the journal has failed in another sync that is still running', async () => {
    const volume = await owner(store);
    await volume.sync();
    await written(volume, 1);
    await done((waiter) => volume.appendJournal(1, 0, pattern(1, 10), waiter));
    syncs.holding = /data .*blocks/;
    syncs.failing = /data .*journal/;
    const first = expectCode(volume.sync(), 'io-error');
    await until(() => syncs.heldCount === 1);
    await expectCode(volume.syncJournal(), 'io-error');
    syncs.resume();
    await first;
  });

  it('orders objects and pages before their directories, and the journal before its directory', async () => {
    const volume = await owner(store);
    await volume.sync();
    for (const index of [1, 2, 3]) await written(volume, index);
    await volume.writePage(generation, 1, pattern(1, 100));
    await done((waiter) => volume.appendJournal(1, 0, pattern(1, 10), waiter));
    syncs.log.length = 0;
    await volume.sync();
    const order = syncs.log.map((line) =>
      /(data|directory) .*?(blocks|pages|volumes)/.exec(line)?.slice(1, 3).join(' '),
    );
    expect(order.filter((call) => call?.endsWith('volumes'))).toEqual(['data volumes', 'directory volumes']);
    const others = order.filter((call) => !call?.endsWith('volumes'));
    expect(others.slice(0, 4).sort()).toEqual(['data blocks', 'data blocks', 'data blocks', 'data pages']);
    expect(others.slice(4).sort()).toEqual([
      'directory blocks',
      'directory blocks',
      'directory pages',
      'directory pages',
    ]);
    syncs.log.length = 0;
    // Each directory is synced once for its new entries, and unchanged ones are not synced.
    await done((waiter) => volume.object(generation, 1).write(0, pattern(2, 512), waiter));
    await volume.sync();
    await volume.sync();
    expect(syncs.log).toHaveLength(1);
  });

  it('covers the directory of a generation whose pages were written first', async () => {
    const volume = await owner(store);
    await written(volume, 1);
    const later = generationOf(8);
    await volume.writePage(later, 1, pattern(1, 100));
    await done((waiter) => volume.object(later, 1).create(0, pattern(1, 512), waiter));
    syncs.log.length = 0;
    await volume.sync();
    expect(syncs.log).toContainEqual(expect.stringMatching(/^directory .*blocks\/0+8$/));
  });

  it('respects its concurrency limit', async () => {
    const volume = await owner(store);
    await volume.sync();
    for (let index = 0; index < 10; index++) await written(volume, index);
    syncs.holding = /data .*blocks/;
    const syncing = volume.sync();
    await until(() => syncs.heldCount === 4);
    await turns(20);
    expect(syncs.heldCount).toBe(4);
    syncs.resume();
    await syncing;
  });

  it('runs one syncfs for all volumes of a dead owner, and another only for a later one', async () => {
    const wholes = () => syncs.log.filter((line) => line.startsWith('file system')).length;
    for (const volume of [1, 2, 3]) await written(await owner(store, volume, 1), volume);
    expect(wholes()).toBe(0);
    syncs.holding = /file system/;
    const volumes = await Promise.all([1, 2, 3].map((volume) => owner(store, volume, 2, false)));
    const flushes = Promise.all(volumes.map((volume) => volume.sync()));
    // Each volume requests the syncfs once its log has settled.
    await Promise.all(volumes.map((volume) => (volume as FileVolumeStore).settled));
    await until(() => syncs.heldCount > 0);
    await turns(20);
    expect(syncs.heldCount).toBe(1);
    syncs.resume();
    await flushes;
    // Requests made after the first syncfs has started share the second.
    expect(wholes()).toBe(2);
    const before = wholes();
    await volumes[0]?.sync();
    await (await owner(store, 1, 3, true)).sync();
    expect(wholes()).toBe(before);
  });

  it('by a later owner covers data that an owner inherited uncleanly and handed over unsynced', async () => {
    await written(await owner(store, 1, 1), 1);
    syncs.holding = /file system/;
    const unclean = await owner(store, 1, 2, false);
    await until(() => syncs.heldCount === 1);
    await unclean.close();
    const next = await owner(store, 1, 3, true);
    syncs.log.length = 0;
    syncs.resume();
    await next.sync();
    expect(syncs.log.some((line) => line.startsWith('file system'))).toBe(true);
  });

  it('is not needed for data left under an earlier boot', async () => {
    const first = await owner(store, 1, 1);
    await first.writeHeader(pattern(1, 10));
    await store.close();
    store = await openFiles(directory, { files: syncs.files, bootId: 'another' });
    const { header, store: volume } = await store.takeOver(volumeId(1), epochOf(2), false);
    expectBytes(header as Uint8Array, pattern(1, 10));
    await volume.sync();
    expect(syncs.log.some((line) => line.startsWith('file system'))).toBe(false);
  });
});
