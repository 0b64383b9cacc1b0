/** The system calls for the blocks of uploads. Full blocks bypass the page cache if O_DIRECT is supported. */
import { constants, readFileSync } from 'node:fs';
import { expect, it, onTestFinished, vi } from 'vitest';
import { pageAlignedBytes } from '../../../src/base/index.ts';
import { objectPath } from '../../../src/blocker/file/layout.ts';
import { type FileSystem, systemFiles } from '../../../src/blocker/file/system/file-system.ts';
import { expectBytes, expectCode, generationOf, pattern } from '../../contract/store-support.ts';
import { freshDirectory, openFiles, removeDirectory } from '../support.ts';

const generation = generationOf(7);
const BYTES = pattern(1, 1 << 20);

/** Direct writes fail with `errno`. `written` collects the open flags of each file that accepted a write. */
async function writeBlock(errno: string | null) {
  const directory = freshDirectory();
  const flags = new Map<number, number>();
  const written: number[] = [];
  const files: FileSystem = {
    ...systemFiles,
    open: (path, how, mode, done) =>
      systemFiles.open(path, how, mode, (error, fd) => {
        flags.set(fd, how & (constants.O_DIRECT | constants.O_DSYNC));
        done(error, fd);
      }),
    write(fd, data, offset, length, position, done) {
      const how = flags.get(fd) ?? 0;
      if (errno !== null && how & constants.O_DIRECT) return done(Object.assign(new Error(errno), { code: errno }), 0);
      written.push(how);
      systemFiles.write(fd, data, offset, length, position, done);
    },
  };
  const store = await openFiles(directory, { files });
  onTestFinished(() => store.close().then(() => removeDirectory(directory)));
  const block = pageAlignedBytes(BYTES.length);
  block.set(BYTES);
  written.length = 0;
  await store.writeBlock(generation, 0, block);
  expectBytes(readFileSync(objectPath(directory, generation, 0)), BYTES);
  return written;
}

it('writes a block with O_DIRECT and O_DSYNC', async () => {
  expect(await writeBlock(null)).toEqual([constants.O_DIRECT | constants.O_DSYNC]);
});

it('falls back to the page cache if O_DIRECT is refused', async () => {
  expect(await writeBlock('EINVAL')).toEqual([constants.O_DSYNC]);
});

it('does not retry after a disk error', async () => {
  await expectCode(writeBlock('EIO'), 'io-error');
});

it('opens a small block once, and acknowledges concurrent ones after shared syncs of their directory', async () => {
  const directory = freshDirectory();
  const [open, rename] = [vi.fn(systemFiles.open), vi.fn(systemFiles.promises.rename)];
  let held: (() => void)[] | null = null;
  const fsync = vi.fn<FileSystem['fsync']>((fd, done) => {
    if (held === null) systemFiles.fsync(fd, done);
    else held.push(() => systemFiles.fsync(fd, done));
  });
  const files = { ...systemFiles, open, fsync, promises: { ...systemFiles.promises, rename } };
  const store = await openFiles(directory, { files });
  onTestFinished(() => store.close().then(() => removeDirectory(directory)));
  await store.writeBlock(generation, 16, pattern(1, 4096));
  for (const call of [open, rename, fsync]) call.mockClear();
  held = [];
  let acknowledged = 0;
  const paths = Array.from({ length: 16 }, (_, index) => objectPath(directory, generation, index));
  const writes = paths.map((_, index) =>
    store.writeBlock(generation, index, pattern(1, 4096)).then(() => acknowledged++),
  );
  await vi.waitFor(
    () =>
      expect([held?.length, ...paths.map((path) => readFileSync(path).length)]).toEqual([1, ...paths.map(() => 4096)]),
    10_000,
  );
  expect(acknowledged).toBe(0);
  const [resume] = held;
  held = null;
  resume!();
  await Promise.all(writes);
  expect([open, fsync, rename].map(({ mock }) => mock.calls.length)).toEqual([16 + 2, 2, 0]);
});
