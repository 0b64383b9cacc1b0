/** Flushes of many objects through `syncSeries`, with a helper whose tasks the test completes. */
import { readlinkSync } from 'node:fs';
import { basename } from 'node:path';
import { afterEach, expect, it, onTestFinished } from 'vitest';
import { ERRNO } from '../../../src/base/index.ts';
import type { FileStoreOptions } from '../../../src/blocker/index.ts';
import { done, expectCode, generationOf, owner, pattern } from '../../contract/store-support.ts';
import { waitFor } from '../../support/wait.ts';
import { FaultySyncs, freshDirectory, openFiles, removeDirectory } from '../support.ts';

const directory = freshDirectory();
afterEach(() => removeDirectory(directory));

interface Task {
  /** The indexes of its objects. */
  readonly objects: number[];
  /** Ends the task with the results of its first objects. */
  end(...results: number[]): void;
}

async function openWithTasks(options: Partial<FileStoreOptions> = {}) {
  const syncs = new FaultySyncs();
  const tasks: Task[] = [];
  const store = await openFiles(directory, {
    files: syncs.files,
    syncParallelism: 1,
    syncSeries(files, _limitUs, completed) {
      const objects = Array.from(files, (fd) => Number.parseInt(basename(readlinkSync(`/proc/self/fd/${fd}`)), 16));
      const end = (...results: number[]) => {
        files.set(results);
        completed(results.length);
      };
      tasks.push({ objects, end });
      return 0;
    },
    ...options,
  });
  onTestFinished(() => store.close());
  return {
    syncs,
    syncedAlone: () => syncs.log.filter((what) => /^data .*blocks/.test(what)),
    async nextTask(): Promise<Task> {
      await waitFor(() => expect(tasks).not.toEqual([]));
      return tasks.shift()!;
    },
    async writtenVolume(id: number, objects: number) {
      const volume = await owner(store, id);
      await volume.sync();
      for (let index = 0; index < objects; index++)
        await done((waiter) => volume.object(generationOf(id), index).create(0, pattern(index, 512), waiter));
      return volume;
    },
  };
}

it('waits for the objects that a task has left, and syncs their directory last', async () => {
  const { syncs, syncedAlone, nextTask, writtenVolume } = await openWithTasks();
  const volume = await writtenVolume(1, 3);
  syncs.log.length = 0;
  const flush = volume.sync();
  const first = await nextTask();
  expect(first.objects).toEqual([0, 1, 2]);
  first.end(0);
  const second = await nextTask();
  expect(second.objects).toEqual([1, 2]);
  expect(syncs.log).toEqual([]);
  expect(volume.unsynced()).toHaveLength(3);
  second.end(0, 0);
  await flush;
  expect(volume.unsynced()).toEqual([]);
  expect(syncs.log).not.toEqual([]);
  expect(syncedAlone()).toEqual([]);
});

it.each([0, 1, 2])('fails for the error of object %i, and does not repeat its sync', async (failing) => {
  const { syncedAlone, nextTask, writtenVolume } = await openWithTasks();
  const volume = await writtenVolume(1, 3);
  const flush = expectCode(volume.sync(), 'io-error');
  const task = await nextTask();
  task.end(...task.objects.map((index) => (index === failing ? -ERRNO.EIO : 0)));
  await flush;
  await expectCode(volume.sync(), 'io-error');
  expect(syncedAlone()).toEqual([]);
});

it("lets a neighbor's flush take the slot between two tasks", async () => {
  const { nextTask, writtenVolume } = await openWithTasks({ syncSlots: 1 });
  const [volume, neighbor] = [await writtenVolume(1, 3), await writtenVolume(2, 1)];
  const flush = volume.sync();
  const first = await nextTask();
  const neighborFlush = neighbor.sync();
  await neighbor.syncJournal();
  await new Promise(setImmediate);
  first.end(0);
  await neighborFlush;
  (await nextTask()).end(0, 0);
  await flush;
});

it('syncs each object alone if the helper refuses the task', async () => {
  const { syncs, syncedAlone, writtenVolume } = await openWithTasks({ syncSeries: () => -ERRNO.EINVAL });
  await (await writtenVolume(1, 3)).sync();
  expect(new Set(syncedAlone()).size).toBe(3);
  const volume = await writtenVolume(2, 3);
  syncs.failing = /^data .*blocks.*2$/;
  await expectCode(volume.sync(), 'io-error');
});
