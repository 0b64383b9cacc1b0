/** A file system that fills up, and later has free space again. */
import { spawnSync } from 'node:child_process';
import { mkdirSync, readdirSync, rmSync, statfsSync, writeFileSync } from 'node:fs';
import { expect, it, onTestFinished } from 'vitest';
import { eventually } from '../../../chaos/process/wait.ts';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { Turns } from '../../../src/base/index.ts';
import type { FileStoreOptions } from '../../../src/blocker/index.ts';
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
import { fillUp, mountSmall } from '../../support/small-disk.ts';
import { requireTools } from '../../support/tools.ts';
import { freshDirectory, openFiles, openPaths, removeDirectory } from '../support.ts';

const MIB = 1024 * 1024;
const generation = generationOf(1);

// Only root may mount; for other users the suite reports that.
const suite = requireTools(process.getuid?.() === 0 ? ['mount', 'umount', 'mkfs.ext4'] : ['the right to mount']);

suite('a full file system', () => {
  it('fails only writes that need space, with no-space, and recovers once space is free', async () => {
    const directory = freshDirectory();
    expect(spawnSync('mount', ['-t', 'tmpfs', '-o', 'size=4m', 'archipelago-test', directory]).status).toBe(0);
    try {
      const [path, ballast] = [`${directory}/store`, `${directory}/ballast`];
      mkdirSync(path);
      const store = await openFiles(path);
      const volume = await owner(store);
      const object = volume.object(generation, 1);
      await done((waiter) => object.create(0, pattern(1, 4096), waiter));
      await volume.writeHeader(pattern(1, 100));
      await done((waiter) => volume.appendJournal(1, 0, pattern(1, 4000), waiter));
      await volume.sync();
      writeFileSync(ballast, Buffer.alloc(3 * MIB + 700 * 1024));
      // Fill it completely. Large writes use the thread pool, and small ones are synchronous.
      await expectCode(
        done((waiter) => object.write(MIB, pattern(2, MIB), waiter)),
        'no-space',
      );
      await expectCode(
        fill((at) => done((waiter) => object.write(2 * MIB + at * 4096, pattern(2, 4096), waiter))),
        'no-space',
      );
      await expectCode(
        done((waiter) => volume.object(generation, 2).create(0, pattern(1, 4096), waiter)),
        'no-space',
      );
      await expectCode(volume.writePage(generation, 1, pattern(1, 4096)), 'no-space');
      await expectCode(volume.writeHeader(pattern(2, 4096)), 'no-space');
      // This append starts in the allocated page and ends in a short write.
      await expectCode(
        done((waiter) => volume.appendJournal(1, 4000, pattern(9, 8000), waiter)),
        'no-space',
      );
      await expectCode(
        done((waiter) => volume.appendJournal(1, 4000, pattern(9, 100_000), waiter)),
        'no-space',
      );
      await done((waiter) => object.write(0, pattern(3, 4096), waiter));
      expectBytes(await readOf(object, 0, 4096), pattern(3, 4096));
      expect((await store.status()).availableBytes).toBeLessThan(8192);

      rmSync(ballast);
      expect((await store.status()).availableBytes).toBeGreaterThan(3 * MIB);
      await done((waiter) => volume.appendJournal(1, 4000, pattern(4, 10), waiter));
      await done((waiter) => object.write(MIB, pattern(5, MIB), waiter));
      await done((waiter) => volume.object(generation, 2).remove(waiter));
      await done((waiter) => volume.object(generation, 2).create(0, pattern(6, 4096), waiter));
      await volume.writePage(generation, 1, pattern(1, 4096));
      await volume.sync();
      const { header, segments, store: next } = await store.takeOver(volumeId(1), epochOf(2), true);
      expectBytes(header as Uint8Array, pattern(1, 100));
      // No part of the short records may remain, or the log would end in garbage that looks like records.
      expectBytes(segments[0]?.bytes as Uint8Array, new Uint8Array(Buffer.concat([pattern(1, 4000), pattern(4, 10)])));
      expectBytes(await readOf(next.object(generation, 1), MIB, MIB), pattern(5, MIB));
      await next.writeHeader(pattern(7, 100));
      await store.close();
    } finally {
      expect(spawnSync('umount', ['-l', directory]).status).toBe(0);
      removeDirectory(directory);
    }
  });
});

suite('the reserve', () => {
  /** Opens a store as a data process does. */
  async function setUp(kind: 'tmpfs' | 'ext4', mountOptions = '', bytes = 64 * MIB) {
    const disk = mountSmall(kind, bytes, onTestFinished, mountOptions);
    const directory = `${disk}/store`;
    const open = async (options: Partial<FileStoreOptions> = {}) => {
      const store = await openFiles(directory, { reserve: 'maintain', ...options });
      onTestFinished(() => store.close());
      return store;
    };
    return {
      disk,
      directory,
      open,
      filler: `${disk}/filler`,
      pieces: () => readdirSync(`${directory}/reserve`).filter((name) => /^\d+$/.test(name)).length,
    };
  }

  it.each(['tmpfs', 'ext4'] as const)(
    'serves takeovers and checkpoints on a full %s, and is restored each time',
    async (kind) => {
      const { open, filler, pieces } = await setUp(kind);
      const store = await open({ takeovers: new Turns() });
      let volume = await owner(store);
      await done((waiter) => volume.object(generation, 1).create(0, pattern(1, MIB), waiter));
      await done((waiter) => volume.appendJournal(1, 0, pattern(2, 500_000), waiter));
      await volume.sync();
      const whole = pieces();
      for (const epoch of [2, 3, 4]) {
        fillUp(filler);
        const taken = await store.takeOver(volumeId(1), epochOf(epoch), false);
        volume = taken.store;
        expectBytes(taken.segments[0]?.bytes as Uint8Array, pattern(2, 500_000));
        await done((waiter) => volume.object(generation, 1).fence(waiter));
        await done((waiter) => volume.appendJournal(epoch, 0, pattern(3, 10_000), waiter, true));
        await volume.writePage(generation, epoch, pattern(4, 100_000));
        await volume.writeHeader(pattern(epoch, 100));
        await volume.sync();
        await store.writeStatusRecord(`node ${epoch}`, pattern(5, 256));
        await store.backups.writePart({ set: epoch, part: 0 }, pattern(6, 50_000));
        expectBytes(await readOf(volume.object(generation, 1), 0, MIB), pattern(1, MIB));
        expect(pieces()).toBeLessThan(whole);
        rmSync(filler);
        await eventually('the reserve is restored', () => pieces() >= whole);
      }
    },
  );

  it('serves overwrites, flushes and a takeover beyond the descriptor limit of a full store', async () => {
    const { directory, open, filler } = await setUp('ext4');
    const options = { takeovers: new Turns(), maxDescriptors: 4 };
    const store = await open(options);
    const volume = await owner(store);
    const objects = Array.from({ length: 24 }, (_, index) => volume.object(generation, index));
    const overwrite = async (seed: number) => {
      for (const object of objects) await done((waiter) => object.write(0, pattern(seed + object.index, 4096), waiter));
    };
    for (const object of objects) await done((waiter) => object.create(0, pattern(1, 4096), waiter));
    await volume.sync();
    fillUp(filler);
    await overwrite(10);
    expect(openPaths().filter((path) => path.startsWith(`${directory}/blocks/`))).toHaveLength(4);
    for (const object of objects)
      await expectCode(
        done((waiter) => object.write(MIB, pattern(2, 4096), waiter)),
        'no-space',
      );
    await volume.sync();
    await overwrite(50);
    await store.close();
    const taken = await (await open(options)).takeOver(volumeId(1), epochOf(2), false);
    await taken.store.sync();
    expect([taken.lost, readdirSync(`${directory}/syncs`)]).toEqual([null, []]);
    for (const { index } of objects)
      expectBytes(await readOf(taken.store.object(generation, index), 0, 4096), pattern(50 + index, 4096));
  });

  it('keeps released space from guests, and admits their overwrites', async () => {
    const { disk, open, filler } = await setUp('tmpfs');
    const store = await open({ clock: new ManualClock() });
    const volume = await owner(store);
    const [sparse, zeros] = [volume.object(generation, 1), volume.object(generation, 2)];
    await done((waiter) => sparse.create(MIB, pattern(1, 4096), waiter));
    await done((waiter) => zeros.create(0, new Uint8Array(8192), waiter));
    fillUp(filler);
    await volume.writeHeader(pattern(1, 100));
    expect(statfsSync(disk).bavail, 'the rest of a released piece is free').toBeGreaterThan(10);
    expect((await store.status()).availableBytes).toBe(0);
    const refusal = { code: 'no-space', message: 'the store has no space left' };
    for (const offset of [0, MIB + 4096])
      await expect(done((waiter) => sparse.write(offset, pattern(2, 4096), waiter))).rejects.toMatchObject(refusal);
    await expect(
      done((waiter) => volume.object(generation, 3).create(0, pattern(2, 512), waiter)),
    ).rejects.toMatchObject(refusal);
    await expect(volume.expectFreeSpace?.(generation)).rejects.toMatchObject(refusal);
    await done((waiter) => sparse.write(MIB + 512, pattern(3, 512), waiter));
    await done((waiter) => zeros.write(0, pattern(3, 8192), waiter));
    rmSync(filler);
    await done((waiter) => sparse.write(0, pattern(2, 4096), waiter));
  });

  it('keeps a part for logs when a checkpoint does not fit', async () => {
    const { open, filler } = await setUp('tmpfs');
    const store = await open();
    const volume = await owner(store);
    await done((waiter) => volume.appendJournal(1, 0, pattern(2, MIB), waiter));
    fillUp(filler);
    await expectCode(volume.writePage(generation, 1, Buffer.alloc(8 * MIB, 1)), 'no-space');
    await (await store.takeOver(volumeId(1), epochOf(2), false)).store.sync();
  });

  it('is restored from what garbage collection frees, even if only root can use that', async () => {
    const { disk, open, filler, pieces } = await setUp('ext4');
    const store = await open({ clock: new ManualClock() });
    await store.writeBlock(generation, 1, Buffer.alloc(MIB, 1));
    const whole = pieces();
    fillUp(filler);
    await (await owner(store)).sync();
    expect(pieces()).toBeLessThan(whole);
    await store.remove('object', [{ generation, index: 1 }]);
    expect(statfsSync(disk).bavail).toBe(0);
    expect(pieces()).toBeGreaterThanOrEqual(whole);
  });

  it('is not used up by a takeover that does not fit', async () => {
    const { disk, open, filler } = await setUp('tmpfs');
    const store = await open({ clock: new ManualClock() });
    const volume = await owner(store);
    await done((waiter) => volume.appendJournal(1, 0, Buffer.alloc(8 * MIB, 1), waiter));
    fillUp(filler);
    await expectCode(store.takeOver(volumeId(1), epochOf(2), false), 'no-space');
    await eventually('the partial copy is gone', () => statfsSync(disk).bavail * 4096 > 5 * MIB);
  });

  it('grows and shrinks with the object index', async () => {
    const { open, filler, pieces } = await setUp('tmpfs');
    const store = await open();
    // On a busy machine the store opens before its reserve is complete.
    await eventually('the reserve is a twelfth of the store', () => pieces() >= 134);
    const [volume, before] = [await owner(store), pieces()];
    await store.indexReserve?.reserveForIndex(10 * MIB);
    await eventually('the reserve has grown', () => pieces() > before + 32);
    fillUp(filler);
    await volume.writePage(generation, 1, Buffer.alloc(10 * MIB, 1));
    rmSync(filler);
    await eventually('the reserve is restored', () => pieces() > before + 32);
    await store.indexReserve?.reserveForIndex(0);
    await eventually('the reserve has shrunk', () => pieces() <= before + 2);
  });

  it('is small on a large empty store, and grows with journals and as free space runs out', async () => {
    const { open, filler, pieces } = await setUp('ext4', '', 6144 * MIB);
    const volume = await owner(await open());
    await eventually('it has 512 KiB', () => pieces() === 16);
    await done((waiter) => volume.appendJournal(1, 0, pattern(2, 100_000), waiter));
    await eventually('it has 8 MiB', () => pieces() === 144);
    expect(spawnSync('fallocate', ['-l', '1900M', filler]).status).toBe(0);
    await eventually('it has more', () => pieces() > 160);
  });

  it('holds inodes, and uploads leave some for guests', async () => {
    const { disk, open } = await setUp('tmpfs', ',nr_inodes=600');
    const store = await open();
    await expectCode(
      fill((index) => store.writeBlock(generation, index, pattern(1, 10))),
      'no-space',
    );
    expect(statfsSync(disk).ffree).toBeGreaterThanOrEqual(50);
    for (let name = 0; statfsSync(disk).ffree > 0; name++) writeFileSync(`${disk}/${name}`, '');
    expect((await store.status()).availableBytes).toBe(0);
    await (await owner(store)).sync();
  });

  it.each(['tmpfs', 'ext4'] as const)(
    'lets a %s of 64 MiB accept 40 MiB of uploads from three gateways, and then a guest write',
    async (kind) => {
      const { open } = await setUp(kind);
      const volume = await owner(await open());
      let written = 0;
      const upload = async (gateway: number) => {
        const store = await open({ reserve: 'use' });
        const uploading = fill((index) =>
          store.writeBlock(generationOf(gateway), index, Buffer.alloc(MIB / 4, 1)).then(() => void written++),
        );
        await expectCode(uploading, 'no-space');
      };
      await Promise.all([2, 3, 4].map(upload));
      expect(written / 4).toBeGreaterThanOrEqual(40);
      await done((waiter) => volume.object(generation, 1).create(0, Buffer.alloc(4 * MIB, 1), waiter));
    },
  );

  it('is not needed to open a full store of 0.1.0, and is created when there is space', async () => {
    const { directory, open, filler, pieces } = await setUp('ext4');
    const before = await openFiles(directory);
    await (await owner(before)).writeHeader(pattern(1, 100));
    await before.close();
    rmSync(`${directory}/syncs`, { recursive: true });
    fillUp(filler);
    const store = await open();
    expect((await store.status()).availableBytes).toBe(0);
    await expect(store.takeOver(volumeId(1), epochOf(2), false)).rejects.toMatchObject({
      code: 'no-space',
      message: 'the store has no space left',
    });
    rmSync(filler);
    const taken = await store.takeOver(volumeId(1), epochOf(2), false);
    await taken.store.sync();
    expectBytes(taken.header as Uint8Array, pattern(1, 100));
    await eventually('there is a reserve', () => readdirSync(directory).includes('reserve') && pieces() > 128);
  });
});

/** Repeats the operation until it fails. */
async function fill(step: (at: number) => Promise<void>): Promise<void> {
  for (let at = 0; at < 10_000; at++) await step(at);
}
