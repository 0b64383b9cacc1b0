/** Full blocks of uploads go past the page cache where the file system lets them. */
import { constants, readFileSync } from 'node:fs';
import { expect, it, onTestFinished } from 'vitest';
import { pageAlignedBytes } from '../../src/base/index.ts';
import { type FileSystem, systemFiles } from '../../src/blocker/file/file-system.ts';
import { objectPath } from '../../src/blocker/file/layout.ts';
import { expectBytes, expectCode, generationOf, pattern } from '../contract/store-support.ts';
import { freshDirectory, openFiles, removeDirectory } from './support.ts';

const generation = generationOf(7);
const BYTES = pattern(1, 1 << 20);

/** Direct writes fail with `errno`. `written` has the flags of each file that has taken a write. */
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

it('writes one directly, and durably', async () => {
  expect(await writeBlock(null)).toEqual([constants.O_DIRECT | constants.O_DSYNC]);
});

it('writes it through the page cache where that is refused', async () => {
  expect(await writeBlock('EINVAL')).toEqual([constants.O_DSYNC]);
});

it('does not try again what the disk has failed to take', async () => {
  await expectCode(writeBlock('EIO'), 'io-error');
});
