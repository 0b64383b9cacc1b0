/**
 * Write-back failures on a real disk. The kernel marks the pages clean, reports the error once, and may evict them at
 * any time.
 */
import { spawnSync } from 'node:child_process';
import { openSync, readFileSync, writeFileSync } from 'node:fs';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { Turns } from '../../../src/base/index.ts';
import { type FileSystem, systemFiles } from '../../../src/blocker/file/system/file-system.ts';
import type { BlockStore, FileStoreOptions, VolumeStore } from '../../../src/blocker/index.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import { checkStore } from '../../../src/setup/doctor/store-checks.ts';
import { done, expectBytes, expectCode, generationOf, owner, pattern, readOf } from '../../contract/store-support.ts';
import { DISK_TOOLS, OvercommittedDisk } from '../../support/overcommitted-disk.ts';
import { requireTools } from '../../support/tools.ts';
import { freshDirectory, openFiles, openPaths, removeDirectory } from '../support.ts';

const BLOCK = 4096;
const WRITTEN = 256 * BLOCK;

const suite = requireTools(DISK_TOOLS);

suite('a write-back failure', () => {
  let directory: string;
  let disk: OvercommittedDisk;
  let stores: BlockStore[];

  beforeEach(() => {
    directory = freshDirectory();
    stores = [];
    disk = new OvercommittedDisk(`${directory}/backing`, `${directory}/mounted`);
  });

  /** XFS keeps no count of its errors, so only a descriptor can show them. */
  function useXfs(): void {
    disk.unmount();
    disk = new OvercommittedDisk(`${directory}/xfs-backing`, `${directory}/xfs`, 'xfs');
  }

  afterEach(async () => {
    await closeAll();
    disk.unmount();
    removeDirectory(directory);
  });

  async function open(options: Partial<FileStoreOptions> = {}): Promise<BlockStore> {
    const store = await openFiles(`${disk.path}/store`, options);
    stores.push(store);
    return store;
  }

  async function closeAll(): Promise<void> {
    await Promise.all(stores.splice(0).map((store) => store.close()));
  }

  const pathOf = (volume: number) => `${disk.path}/store/blocks/${volume.toString(16).padStart(16, '0')}/00000001`;

  /** Evict the pages, as memory pressure would. */
  const forgetPages = (volume: number) => spawnSync('dd', [`if=${pathOf(volume)}`, 'iflag=nocache', 'count=0']);

  /** An owner whose object is durable. */
  async function prepared(store: BlockStore, volume: number): Promise<VolumeStore> {
    const its = await owner(store, volume, 1);
    await done((waiter) => its.object(generationOf(volume), 1).create(0, pattern(1, BLOCK), waiter));
    await its.writeHeader(pattern(1, 100));
    await its.sync();
    return its;
  }

  const write = (its: VolumeStore, volume: number) =>
    done((waiter) => its.object(generationOf(volume), 1).write(0, pattern(volume, WRITTEN), waiter));

  it('is reported to every volume of a dead owner, in any process, with or without free space', async () => {
    const volumes = [1, 2, 3];
    const dying = await open();
    const owners: VolumeStore[] = [];
    for (const volume of volumes) owners.push(await prepared(dying, volume));
    disk.fill();
    for (const [place, volume] of volumes.entries()) await write(owners[place] as VolumeStore, volume);
    const [one, other] = [await open(), await open()];
    await expectCode((await owner(one, 1, 2, false)).sync(), 'io-error');
    disk.makeRoom();
    await expectCode((await owner(one, 2, 2, false)).sync(), 'io-error');
    await expectCode((await owner(other, 3, 2, false)).sync(), 'io-error');
    // It is reported only once.
    for (const volume of volumes) await (await owner(other, volume, 3, false)).sync();
  });

  /** Leaves no trace of the error but in descriptors that are open now, and in the counter of ext4. */
  async function loseAndDie(dying: BlockStore): Promise<void> {
    const its = await prepared(dying, 1);
    disk.fill();
    await write(its, 1);
    expect(disk.syncByOtherProgram()).toBe(false);
    disk.makeRoom();
    await dying.close();
    spawnSync('sync', ['-d', pathOf(1)]);
    expect(disk.syncByOtherProgram()).toBe(true);
  }

  it('of a dead owner reaches a running process, although another program has received it', async () => {
    useXfs();
    const running = await open();
    await loseAndDie(await open());
    await expectCode((await owner(running, 1, 2, false)).sync(), 'io-error');
    await (await owner(running, 1, 3, false)).sync();
  });

  it('of a dead owner reaches a later process through an inherited descriptor', async () => {
    useXfs();
    const errorDescriptor = openSync(disk.path, 'r');
    await loseAndDie(await open());
    await expectCode((await owner(await open({ errorDescriptor }), 1, 2, false)).sync(), 'io-error');
  });

  it('of a dead owner reaches a later process on ext4 without any descriptor, and only once', async () => {
    await loseAndDie(await open());
    await (await open()).close();
    await expect((await owner(await open(), 1, 2, false)).sync()).rejects.toThrow(/could not be written back/);
    await (await owner(await open(), 1, 3, false)).sync();
    await (await owner(await open(), 1, 4, false)).sync();
  });

  it('that can go unreported is a finding of `doctor`', async () => {
    const findings = async () => {
      await open();
      await closeAll();
      const store = { kind: 'file', directory: `${disk.path}/store` };
      const all = await checkStore({ store, clusterId: 'cluster', identityFile: directory } as never, systemClock);
      return all.filter(({ finding }) => !finding.includes('checksums'));
    };
    expect(await findings()).toEqual([]);
    useXfs();
    expect(await findings()).toMatchObject([{ severity: 'note', finding: expect.stringContaining('not on ext4') }]);
  });

  it('is counted by the first sync if the process could not count it at its start', async () => {
    await loseAndDie(await open());
    const markers = `${disk.path}/store/syncs`;
    let isFull = true;
    const writeFile: FileSystem['promises']['writeFile'] = (path, ...rest) =>
      isFull && path.startsWith(markers)
        ? Promise.reject(new Error('full'))
        : systemFiles.promises.writeFile(path, ...rest);
    const store = await open({ files: { ...systemFiles, promises: { ...systemFiles.promises, writeFile } } });
    isFull = false;
    await expect((await owner(store, 1, 2, false)).sync()).rejects.toThrow(/ext4 has logged a warning/);
  });

  it('from before the start of a dead owner is not reported for its volumes', async () => {
    disk.fill();
    writeFileSync(`${disk.path}/other`, pattern(1, WRITTEN));
    expect(disk.syncByOtherProgram()).toBe(false);
    disk.makeRoom();
    await write(await prepared(await open(), 1), 1);
    await closeAll();
    await (await owner(await open(), 1, 2, false)).sync();
  });

  it('is reported on a file system that has replaced a detached one', async () => {
    const errorDescriptor = openSync(disk.path, 'r');
    const detached = disk;
    disk = new OvercommittedDisk(`${directory}/xfs-backing`, `${directory}/xfs`, 'xfs');
    spawnSync('mount', ['--bind', disk.path, detached.path]);
    try {
      const running = await open({ directory: `${detached.path}/store`, errorDescriptor });
      const its = await prepared(await open(), 1);
      disk.fill();
      await write(its, 1);
      spawnSync('sync', ['-d', pathOf(1)]);
      disk.makeRoom();
      await expectCode((await owner(running, 1, 2, false)).sync(), 'io-error');
    } finally {
      spawnSync('umount', ['-l', detached.path]);
      detached.unmount();
    }
  });

  it('loses no readable data once it has been reported and space is free again', async () => {
    const store = await open();
    const its = await prepared(store, 1);
    disk.fill();
    await write(its, 1);
    await expectCode(its.sync(), 'io-error');
    await its.close();
    disk.makeRoom();
    const next = await owner(store, 1, 2, false);
    await next.sync();
    await closeAll();
    await disk.mountAnew();
    expectBytes(readFileSync(pathOf(1)), pattern(1, WRITTEN));
  });

  it('is reported for a closed object, although another program has synced the file system', async () => {
    const its = await prepared(await open({ maxDescriptors: 2, takeovers: new Turns() }), 1);
    const others = [2, 3, 4, 5].map((index) => its.object(generationOf(1), index));
    for (const other of others) await done((waiter) => other.create(0, pattern(1, BLOCK), waiter));
    await its.sync();
    disk.fill();
    await write(its, 1);
    for (const other of [...others, ...others]) await done((waiter) => other.write(0, pattern(2, BLOCK), waiter));
    expect(openPaths()).not.toContain(pathOf(1));
    disk.syncByOtherProgram();
    // This takes the error from the inode, as its eviction would.
    spawnSync('sync', ['-d', pathOf(1)]);
    disk.makeRoom();
    // The other objects were overwritten in place, so only the file system has an error left.
    await expect(its.sync()).rejects.toThrow(/could not be written back: .*syncfs/s);
  });

  it('is reported to an owner that syncs after background write-back and eviction', async () => {
    const store = await open();
    const its = await prepared(store, 1);
    disk.fill();
    await write(its, 1);
    disk.syncByOtherProgram();
    disk.makeRoom();
    forgetPages(1);
    await expectCode(its.sync(), 'io-error');
    await expectCode(readOf(its.object(generationOf(1), 1), 0, 512), 'io-error');
  });
});
