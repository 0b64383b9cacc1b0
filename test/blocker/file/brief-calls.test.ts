import { constants } from 'node:fs';
import { expect, it, vi } from 'vitest';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { withBriefCalls } from '../../../src/blocker/file/system/brief-calls.ts';
import { openFile } from '../../../src/blocker/file/system/durability.ts';
import { type FileSystem, systemFiles } from '../../../src/blocker/file/system/file-system.ts';

const [SYNCHRONOUS, IN_THREAD_POOL] = [1, 2];

it('opens for reading without the thread pool, except after an open that has waited for the disk', async () => {
  const clock = new ManualClock();
  const openSync = vi.fn(() => SYNCHRONOUS);
  const open: FileSystem['open'] = (_path, _flags, _mode, done) => done(null, IN_THREAD_POOL);
  const files = withBriefCalls({ ...systemFiles, openSync, open }, clock);
  const read = () => openFile(files, 'block', constants.O_RDONLY);
  expect([await read(), await read()]).toEqual([SYNCHRONOUS, SYNCHRONOUS]);
  expect(await openFile(files, 'block', constants.O_WRONLY | constants.O_CREAT)).toBe(IN_THREAD_POOL);

  openSync.mockImplementationOnce(() => {
    clock.advance(10);
    throw new Error('EIO');
  });
  await expect(read()).rejects.toThrow('EIO');
  clock.advance(40);
  expect(await read()).toBe(IN_THREAD_POOL);
  clock.advance(20);
  expect(await read()).toBe(SYNCHRONOUS);
});
