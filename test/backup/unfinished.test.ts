/** Backups that never report success. */
import { expect, it } from 'vitest';
import { MemoryFiles } from '../../chaos/fixtures/memory-target.ts';
import { listBackups } from '../../src/backup/history/list.ts';
import { removeBackups } from '../../src/backup/prune/remove.ts';
import { listNames } from '../../src/backup/target/format.ts';
import type { Target } from '../../src/backup/target/target.ts';
import { ArchipelagoError, type ErrorCode } from '../../src/base/index.ts';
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
  await removeBackups([], context);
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
  expect(await listNames(target, 'unconfirmed')).toEqual([]);
  expect(await restoresAs(target, list.backups[0]!.id, IMAGE)).toBe(true);
});

/** Leaves the chunks 1 and 2 of a backup that has failed. After an outage, it cannot write its marker either. */
async function interrupt(code: ErrorCode) {
  const target = new MemoryFiles().connect();
  const fail = () => Promise.reject(new ArchipelagoError(code, 'injected'));
  const write: Target['write'] = (key, content) =>
    code === 'unavailable' && key.startsWith('interrupted/') ? fail() : target.write(key, content);
  await expect(backUp({ ...target, write }, imageOf(1, 2), { confirm: fail })).rejects.toMatchObject({ code });
  const prune = async (hours: number, keepsInterrupted: boolean) =>
    (await removeBackups([], contextOf(target, hours * 3_600_000), { keepsInterrupted })).removedChunks;
  return { target, prune };
}

it.each(['cancelled', 'unavailable'] as const)('keeps the chunks of a backup that is %s for 48 hours', async (code) => {
  const { target, prune } = await interrupt(code);
  expect([await prune(1, true), await prune(47, true), await prune(49, true)]).toEqual([0, 0, 2]);
  expect([await listNames(target, 'running'), await listNames(target, 'interrupted')]).toEqual([[], []]);
});

it('frees them at once if the target was full, or on request', async () => {
  expect(await (await interrupt('no-space')).prune(0, true)).toBe(2);
  expect(await (await interrupt('cancelled')).prune(0, false)).toBe(2);
});

it('frees all chunks of a removed backup, also those that an interrupted one has sent', async () => {
  const { target } = await interrupt('cancelled');
  const id = await backUp(target, imageOf(2, 3));
  expect(await removeBackups([id], contextOf(target))).toMatchObject({ removedChunks: 2 });
  expect(await listNames(target, 'chunks')).toEqual([expect.stringContaining(await target.hash(IMAGE))]);
});
