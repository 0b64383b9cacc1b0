/** Prunes of a bucket that refuses even empty files. */
import { expect, it } from 'vitest';
import { MemoryFiles, SteppedProcess } from '../../../chaos/fixtures/memory-target.ts';
import { removeBackups } from '../../../src/backup/prune/remove.ts';
import { pinRuns } from '../../../src/backup/standby-marks.ts';
import { FullBucketError } from '../../../src/backup/target/errors.ts';
import { listNames, randomId } from '../../../src/backup/target/format.ts';
import type { Target } from '../../../src/backup/target/target.ts';
import { EMPTY } from '../../../src/base/index.ts';
import { backUp, contextOf, imageOf, restoresAs } from '../support.ts';

function refusing(target: Target, isFull = () => true) {
  const write: Target['write'] = (...upload) =>
    isFull() ? Promise.reject(new FullBucketError(target)) : target.write(...upload);
  return contextOf({ ...target, write });
}

it('deletes the unreferenced chunks, and no others', async () => {
  const target = new MemoryFiles().connect();
  const removed = await backUp(target, imageOf(...Array.from({ length: 70 }, (_, index) => index + 1)));
  const kept = await backUp(target, imageOf(1, 2));
  expect(await removeBackups([removed], refusing(target))).toMatchObject({ removedChunks: 68 });
  expect(await restoresAs(target, kept, imageOf(1, 2))).toBe(true);
});

it('is not kept full by the earlier pins of a standby', async () => {
  const target = new MemoryFiles().connect();
  const standbyId = randomId();
  await pinRuns(standbyId, new Set([randomId()]), contextOf(target));
  await pinRuns(standbyId, new Set([randomId()]), refusing(target));
  expect(await listNames(target, 'followed')).toEqual([]);
});

it('deletes no chunk while a backup is running', async () => {
  const target = new MemoryFiles().connect();
  const id = await backUp(target, imageOf(1));
  await target.write(`running/${randomId()}`, EMPTY);
  await expect(removeBackups([id], refusing(target))).rejects.toMatchObject({ code: 'no-space' });
  expect(await listNames(target, 'chunks')).toHaveLength(1);
});

it.each([false, true])(
  'harms no backup that runs during any pause of the prune (cancelled: %s)',
  async (isCancelled) => {
    const initial = new MemoryFiles();
    const id = await backUp(initial.connect(), imageOf(1));
    await removeBackups([id], contextOf(initial.connect()), { keepsChunks: true });
    for (let requests = 1, isDone = false; !isDone; requests++) {
      const files = new MemoryFiles(initial.files);
      const controller = new AbortController();
      let isFull = true;
      const prune = new SteppedProcess(files, (target) =>
        removeBackups([], { ...refusing(target, () => isFull), signal: controller.signal }).catch((error: unknown) => {
          if (error !== controller.signal.reason) throw error;
        }),
      );
      await prune.advance(requests);
      isDone = prune.isDone;
      isFull = false;
      const added = await backUp(files.connect(), imageOf(1));
      if (isCancelled) controller.abort();
      await prune.advance();
      expect(await restoresAs(files.connect(), added, imageOf(1)), `after ${requests} requests`).toBe(true);
    }
  },
);
