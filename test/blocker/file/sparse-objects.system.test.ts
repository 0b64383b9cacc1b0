/** The space that objects of scattered 4 KiB extents take on real file systems. */
import { rmSync, statSync } from 'node:fs';
import { expect, it, onTestFinished } from 'vitest';
import { objectPath } from '../../../src/blocker/file/layout.ts';
import { systemFiles } from '../../../src/blocker/file/system/file-system.ts';
import { done, expectBytes, generationOf, owner, pattern, readOf, zeros } from '../../contract/store-support.ts';
import { DISK_TOOLS, OvercommittedDisk } from '../../support/overcommitted-disk.ts';
import { requireTools } from '../../support/tools.ts';
import { freshDirectory, openFiles, removeDirectory } from '../support.ts';

const EXTENT = 4096;
const generation = generationOf(1);
const RANGES = Array.from({ length: 30 }, (_, at) => ({ offset: (at + 1) * 30 * EXTENT, bytes: pattern(at, EXTENT) }));
const CONTENT = zeros(4 << 20);
for (const { offset, bytes } of RANGES) CONTENT.set(bytes, offset);

/** Without reflinks, a fence must copy the data. */
const files = {
  ...systemFiles,
  promises: { ...systemFiles.promises, copyFile: () => Promise.reject(new Error('no reflinks')) },
};

requireTools(DISK_TOOLS)('a sparse object', () => {
  it.each([
    { kind: 'ext4', sharedDirectory: false },
    { kind: 'ext4', sharedDirectory: true },
    { kind: 'xfs', sharedDirectory: false },
  ] as const)(
    'takes only the space of its data on $kind, shared: $sharedDirectory',
    async ({ kind, sharedDirectory }) => {
      const directory = freshDirectory();
      const disk = new OvercommittedDisk(`${directory}/backing`, `${directory}/mounted`, kind);
      const store = await openFiles(disk.path, { sharedDirectory, files });
      onTestFinished(async () => {
        await store.close();
        disk.unmount();
        removeDirectory(directory);
      });
      const volume = await owner(store);
      const object = volume.object(generation, 1);
      const path = objectPath(disk.path, generation, 1);
      const expectSparse = async (step: string) => {
        await volume.sync();
        store.evict?.(object);
        expectBytes(await readOf(store.immutableObject(generation, 1), 0, CONTENT.byteLength), CONTENT);
        // The extent tree takes a block.
        expect.soft(statSync(path).blocks * 512, step).toBeLessThanOrEqual((RANGES.length + 1) * EXTENT);
      };

      await done((waiter) => object.createRanges(RANGES, waiter));
      await expectSparse('created');
      await done((waiter) => object.remove(waiter));
      await done((waiter) => object.createRanges(RANGES.slice(0, 1), waiter));
      await Promise.all(
        RANGES.slice(1).map(({ offset, bytes }) => done((waiter) => object.write(offset, bytes, waiter))),
      );
      await expectSparse('written');
      await done((waiter) => object.fence(waiter));
      await expectSparse('fenced');
      await store.restoreBlock(object, CONTENT);
      await expectSparse('restored');
      rmSync(path);
      await store.restoreBlock(object, CONTENT);
      await expectSparse('recreated');
    },
  );
});
