/** The `file` store in a directory that several hosts share. Each host is a store with its own boot id. */
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { FileBackend } from '../../../chaos/sim/file/backend.ts';
import { nextTurn } from '../../../chaos/sim/turns.ts';
import type { SteppedStore } from '../../../chaos/sim/volume/setting.ts';
import { type Epoch, type Generation, Prng, type VolumeId } from '../../../src/base/index.ts';
import { type FileSystem, systemFiles } from '../../../src/blocker/file/system/file-system.ts';
import { onServer } from '../../../src/blocker/file/system/shared-files.ts';
import { type BlockStore, storeCall } from '../../../src/blocker/index.ts';
import { freshDirectory, openFiles, removeDirectory } from '../support.ts';

const sharedFiles = onServer(systemFiles);
const VOLUME = 1 as VolumeId;
const GENERATION = 1 as Generation;
const old = Buffer.alloc(4096, 0xaa);
const young = Buffer.alloc(4096, 0xbb);

let directory: string;
let here: BlockStore;
let there: BlockStore;

beforeEach(async () => {
  directory = freshDirectory();
  here = await openFiles(directory, { bootId: 'here', sharedDirectory: true });
  there = await openFiles(directory, { bootId: 'there', sharedDirectory: true });
});

afterEach(async () => {
  await Promise.all([here.close(), there.close()]);
  removeDirectory(directory);
});

it('acknowledged writes survive a power failure of the server, even right after a takeover', async () => {
  for (let seed = 1; seed <= 20; seed++) {
    const ground = new FileBackend({ isShared: true });
    const during = async <Result>(store: SteppedStore, work: Promise<Result>): Promise<Result> => {
      let ended = false;
      const end = () => {
        ended = true;
      };
      work.then(end, end);
      while (!ended) {
        store.step();
        await nextTurn();
      }
      return work;
    };
    for (let epoch = 1; epoch <= 3; epoch++) {
      const store = ground.open(seed + epoch);
      const { store: owner, segments } = await during(store, store.takeOver(VOLUME, epoch as Epoch, false));
      expect(segments.map(({ number }) => number)).toEqual(Array.from({ length: epoch - 1 }, (_, number) => number));
      await during(
        store,
        storeCall((waiter) => owner.appendJournal(epoch - 1, 0, young, waiter)),
      );
      store.die();
      ground.losePower(new Prng(seed));
    }
  }
});

describe('an owner on another host', () => {
  it('is not assumed dead, and its late writes are never read', async () => {
    const before = await here.takeOver(VOLUME, 1 as Epoch, false);
    const late = before.store.object(GENERATION, 0);
    await storeCall((waiter) => late.create(0, old, waiter));
    await before.store.sync();
    const after = await there.takeOver(VOLUME, 2 as Epoch, false);
    expect(after.quiet).toBe(false);
    const object = after.store.object(GENERATION, 0);
    await storeCall((waiter) => object.fence(waiter));
    await storeCall((waiter) => object.write(0, young, waiter));
    await storeCall((waiter) => late.write(0, old, waiter));
    const found = Buffer.alloc(4096);
    await storeCall((waiter) => object.read(0, found, waiter));
    expect(found.equals(young)).toBe(true);
  });

  it('detects that it was superseded when it opens an object, despite a cached listing', async () => {
    const remembered = new Map<string, string[]>();
    const readdirSync = (path: string) => {
      const names = remembered.get(path) ?? sharedFiles.readdirSync(path);
      remembered.set(path, names);
      return names;
    };
    const forgetful = await openFiles(directory, {
      bootId: 'elsewhere',
      files: {
        ...sharedFiles,
        readdirSync,
        promises: { ...sharedFiles.promises, readdir: async (path) => readdirSync(path) },
      },
      sharedDirectory: true,
    });
    const before = await forgetful.takeOver(VOLUME, 1 as Epoch, false);
    await there.takeOver(VOLUME, 2 as Epoch, false);
    const object = before.store.object(GENERATION, 0);
    await expect(storeCall((waiter) => object.remove(waiter))).rejects.toMatchObject({ code: 'stale-epoch' });
    await forgetful.close();
  });

  it('leaves only durable data valid from before the directory was shared', async () => {
    const alone = await openFiles(directory, { bootId: 'here', sharedDirectory: false });
    const before = await alone.takeOver(VOLUME, 1 as Epoch, false);
    await before.store.writeHeader(old);
    const unsettled = await alone.takeOver(VOLUME, 2 as Epoch, false);
    await storeCall((waiter) => unsettled.store.appendJournal(0, 0, young, waiter));
    const after = await there.takeOver(VOLUME, 3 as Epoch, false);
    expect(after.isCacheLost).toBe(true);
    expect(after.header && old.equals(after.header)).toBe(true);
    await alone.close();
  });

  it('leaves a fully valid log, although it was never synced', async () => {
    const before = await here.takeOver(VOLUME, 1 as Epoch, false);
    await storeCall((waiter) => before.store.appendJournal(0, 0, old, waiter));
    const after = await there.takeOver(VOLUME, 2 as Epoch, false);
    expect(after.isCacheLost).toBe(false);
    expect(after.segments.map(({ bytes }) => Buffer.compare(bytes, old))).toEqual([0]);
  });

  it('loses no acknowledged write if a sync on its server fails', async () => {
    let fails = false;
    const fsync: FileSystem['fsync'] = (fd, done) =>
      fails ? done(Object.assign(new Error('EIO'), { code: 'EIO' })) : sharedFiles.fsync(fd, done);
    const unlucky = await openFiles(directory, {
      bootId: 'elsewhere',
      files: { ...sharedFiles, fsync },
      sharedDirectory: true,
    });
    fails = true;
    const before = await unlucky.takeOver(VOLUME, 1 as Epoch, false);
    await storeCall((waiter) => before.store.appendJournal(0, 0, old, waiter));
    await expect(before.store.sync()).rejects.toMatchObject({ code: 'io-error' });
    const after = await there.takeOver(VOLUME, 2 as Epoch, false);
    expect(after).toMatchObject({ lost: null, isCacheLost: false, segments: [{ number: 0, bytes: old }] });
    await unlucky.close();
  });

  it('fails permanently if its header may have been replaced, so that no retry overwrites its pages', async () => {
    let fails = false;
    const fsync: FileSystem['fsync'] = (fd, done) =>
      fails ? done(Object.assign(new Error('EIO'), { code: 'EIO' })) : systemFiles.fsync(fd, done);
    const unlucky = await openFiles(directory, {
      bootId: 'elsewhere',
      files: onServer({ ...systemFiles, fsync }),
      sharedDirectory: true,
    });
    const { store } = await unlucky.takeOver(VOLUME, 1 as Epoch, false);
    await store.writeHeader(old);
    fails = true;
    await expect(store.writeHeader(young)).rejects.toMatchObject({ code: 'io-error' });
    fails = false;
    await expect(store.writeHeader(old)).rejects.toMatchObject({ code: 'io-error' });
    await unlucky.close();
  });
});
