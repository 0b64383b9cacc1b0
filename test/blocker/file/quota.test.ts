/** The reserve under a disk quota, which refuses writes while the file system reports free space. */
import { mkdtemp, readdir, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { silentLog } from '../../../src/base/index.ts';
import { Reserve } from '../../../src/blocker/file/reserve/reserve.ts';
import { systemError } from '../../support/system-errors.ts';

vi.mock('node:fs/promises', async (load) => {
  const real = await load<typeof import('node:fs/promises')>();
  const statfs = async () => ({ bsize: 4096, blocks: 2 ** 24, bfree: 2 ** 23, bavail: 2 ** 23, files: 0, ffree: 0 });
  return { ...real, statfs, writeFile: vi.fn(real.writeFile) };
});

it('keeps released space from guests until the quota has room for the whole reserve', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'quota-'));
  const reserve = new Reserve(directory, new ManualClock(), silentLog);
  onTestFinished(() => reserve.close().then(() => rm(directory, { recursive: true })));
  await reserve.maintain();
  const pieces = () => readdir(join(directory, 'reserve'));
  const complete = await pieces();

  vi.mocked(writeFile).mockRejectedValue(systemError('EDQUOT'));
  expect(reserve.release('log')).toBe(true);
  expect([await reserve.admitsGrowth(4096), reserve.isTight]).toEqual([false, true]);

  vi.mocked(writeFile).mockReset();
  expect([await reserve.admitsGrowth(4096), reserve.isTight]).toEqual([true, false]);
  expect(await pieces()).toEqual(complete);
});
