/** Backups that write their manifest, but never report success. */
import { expect, it } from 'vitest';
import { listBackups } from '../../src/backup/list.ts';
import { removeBackups } from '../../src/backup/remove.ts';
import type { Target } from '../../src/backup/target/target.ts';
import { MemoryFiles } from './memory-target.ts';
import { backUp, contextOf, imageOf, restoresAs } from './support.ts';

const IMAGE = imageOf(1);
const TWO_DAYS_MS = 48 * 3_600_000;

/** Starts a backup, and holds back the write of its manifest. */
async function start() {
  const target = new MemoryFiles().connect();
  const request = Promise.withResolvers<() => Promise<void>>();
  const response = Promise.withResolvers<void>();
  const write: Target['write'] = (key, content) => {
    if (!key.startsWith('manifests/')) return target.write(key, content);
    request.resolve(() => target.write(key, content));
    return response.promise;
  };
  const backup = backUp({ ...target, write }, IMAGE);
  const timeOut = () => {
    response.reject(new Error('timed out'));
    return expect(backup).rejects.toThrow('timed out');
  };
  return { target, context: contextOf(target), deliver: await request.promise, timeOut };
}

it.each(['pause', 'timeout'])('does not list a backup whose chunks were pruned after a %s', async (fault) => {
  const { target, context, deliver, timeOut } = await start();
  if (fault === 'timeout') await timeOut();
  const skewMs = fault === 'pause' ? TWO_DAYS_MS : 0;
  expect(await removeBackups([], contextOf(target, skewMs))).toMatchObject({ removedChunks: 1 });
  await deliver();
  const list = await listBackups(context);
  expect(list).toMatchObject({ backups: [], unreadable: [{ problem: expect.stringContaining('has not finished') }] });
  await removeBackups([list.unreadable[0]!.id], context);
  expect(await listBackups(context)).toEqual({ backups: [], unreadable: [] });
  if (fault === 'pause') await timeOut();
});

it('keeps a backup that fails after it was listed, because retention may have counted it', async () => {
  const { target, context, deliver, timeOut } = await start();
  await deliver();
  const list = await listBackups(context);
  await timeOut();
  await removeBackups([], contextOf(target, TWO_DAYS_MS));
  expect(await listBackups(context)).toEqual(list);
  expect(await restoresAs(target, list.backups[0]!.id, IMAGE)).toBe(true);
});
