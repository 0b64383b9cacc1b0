/** `createBackup` and `restoreBackup`, from the node's routes to the target and back. */
import { expect, it } from 'vitest';
import { listBackups } from '../../src/backup/history/list.ts';
import { removeBackups } from '../../src/backup/prune/remove.ts';
import { ArchipelagoError, type ErrorCode } from '../../src/base/index.ts';
import { BLOCK_BYTES, startNode } from './fake-node.ts';
import { imageOf } from './support.ts';

function fail(code: ErrorCode): never {
  throw new ArchipelagoError(code, 'injected');
}

it('restores each incremental backup without its base, through writes, discards and resizes', async () => {
  const { backUp, restore, context } = await startNode();
  const shrunk = imageOf(1, 4).subarray(0, 1.5 * BLOCK_BYTES);
  let base: string | null = null;
  for (const [image, readBlocks] of [
    [imageOf(1, 0, 2, 3), 3],
    [imageOf(1, 4, 0, 5), 2],
    [shrunk, 0.5],
    [Buffer.concat([shrunk], 4 * BLOCK_BYTES), 1],
  ] as const) {
    const backup = await backUp(image);
    expect(backup).toMatchObject({ base, readBytes: readBlocks * BLOCK_BYTES, warnings: [] });
    if (base !== null) await removeBackups([base], context);
    const { bytes, flushes } = await restore(backup.id);
    expect([image.equals(bytes), flushes]).toEqual([true, 1]);
    base = backup.id;
  }
});

it('reads everything for a full backup, and records its schedule', async () => {
  const { backUp } = await startNode();
  await backUp(imageOf(1));
  const schedule = { id: 's', name: 'daily', run: '2026-01-31T12:00:00.000Z' };
  const backup = await backUp(imageOf(1), { full: true, schedule });
  expect(backup).toMatchObject({ base: null, readBytes: BLOCK_BYTES, schedule });
});

it.each(['not-found', 'cancelled'] as const)('publishes no backup whose confirmation fails with %s', async (code) => {
  const { backUp, routes, calls, context } = await startNode();
  if (code === 'not-found') routes.volumeUri = ({ name }) => name === 'id:0' && fail(code);
  else routes.reportProgress = ({ body }) => body.complete && fail(code);
  await expect(backUp(imageOf(1))).rejects.toMatchObject({ code });
  expect(await listBackups(context)).toEqual({ backups: [], unreadable: [] });
  expect([calls.includes('finishBackup'), calls.at(-1)]).toEqual([false, 'close']);
});

it('only warns if the node cannot keep the base', async () => {
  const { backUp, routes } = await startNode();
  routes.finishBackup = () => fail('unavailable');
  expect((await backUp(imageOf(1))).warnings).toEqual([expect.stringContaining('the backup is complete')]);
});

it('writes nothing for an unknown volume or backup', async () => {
  const { backUp, restore, routes, context } = await startNode();
  const written: string[] = [];
  context.target.write = async (key) => void written.push(key);
  routes.volumeUri = () => fail('not-found');
  await expect(backUp(imageOf(1))).rejects.toMatchObject({ code: 'not-found' });
  await expect(restore('0'.repeat(16))).rejects.toMatchObject({ code: 'not-found' });
  expect(written).toEqual([]);
});

it.each(['corrupt', 'cancelled'] as const)('does not publish the volume of a restore that is %s', async (code) => {
  const { backUp, restore, routes, calls, files, lost } = await startNode();
  const { id } = await backUp(imageOf(1, 2));
  if (code === 'corrupt') files.delete([...files.keys()].find((key) => key.startsWith('chunks/'))!);
  else routes.reportProgress = () => lost.abort(new ArchipelagoError(code, 'injected'));
  await expect(restore(id)).rejects.toMatchObject({ code });
  expect([calls.includes('publishRestore'), ...calls.slice(-2)]).toEqual([false, 'close', 'jobInfo']);
});

it('protects a backup from removal during its restore', async () => {
  const { backUp, restore, routes, context } = await startNode();
  const { id } = await backUp(imageOf(1));
  let removal: unknown;
  routes.reportProgress = async () => {
    removal = await removeBackups([id], context).catch((error) => error);
  };
  await restore(id);
  expect(removal).toMatchObject({ code: 'in-use' });
});
