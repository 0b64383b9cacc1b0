/** A bucket whose lifecycle rule moves chunks to a storage class that serves no reads. */
import { expect, it } from 'vitest';
import { removeBackups } from '../../src/backup/prune/remove.ts';
import { restoreBackup } from '../../src/backup/restore.ts';
import { ArchivedError } from '../../src/backup/target/errors.ts';
import type { Target } from '../../src/backup/target/target.ts';
import type { FileStatus } from '../../src/backup/target/transport.ts';
import { EMPTY_SHARE, verifyBackups } from '../../src/backup/verify/verify.ts';
import { startNode } from './fake-node.ts';
import { imageOf, restoresAs } from './support.ts';

const IMAGE = imageOf(1, 2);

async function start({ isListed = true, isRetrieved = false, isImmediate = false } = {}) {
  const node = await startNode();
  const { id } = await node.backUp(IMAGE);
  const old = new Set(node.files.keys());
  const isArchived = (key: string) => key.startsWith('chunks/') && (isImmediate || old.has(key));
  const statusOf = (key: string, status: FileStatus | null): FileStatus | null =>
    status && isListed && isArchived(key) ? { ...status, isArchived: true } : status;
  const inner = { ...node.context.target };
  Object.assign<Target, Partial<Target>>(node.context.target, {
    read: (key, bytes) =>
      isArchived(key) && !isRetrieved ? Promise.reject(new ArchivedError(key)) : inner.read(key, bytes),
    stat: async (key) => statusOf(key, await inner.stat(key)),
    async *list(...place) {
      for await (const { key, stat } of inner.list(...place))
        yield { key, stat: async () => statusOf(key, await stat()) };
    },
  });
  return { ...node, id, archived: () => [...node.files.keys()].filter(isArchived) };
}

it('fails a verification and a restore, which takes no archived chunk for lost', async () => {
  const { id, context, files } = await start();
  const before = files.size;
  expect(await verifyBackups([], context, EMPTY_SHARE)).toMatchObject({ ok: false, backups: [{ damagedChunks: 2 }] });
  await expect(restoreBackup({ id, name: 'copy', acceptLoss: true }, context)).rejects.toThrow('archive storage class');
  expect([files.size, files.has(`damaged/backup-${id}`)]).toEqual([before + 1, true]);
});

it.each([{ full: true }, {}, { isRetrieved: true }])(
  'sends the chunks again, and keeps the new files: %o',
  async (options) => {
    const { id, context, backUp, archived } = await start({ isRetrieved: 'isRetrieved' in options });
    const { warnings } = await backUp(IMAGE, { full: 'full' in options });
    expect(warnings).toEqual([expect.stringContaining('lifecycle rule')]);
    expect(await verifyBackups([], context)).toMatchObject({ ok: true });
    await removeBackups([], context);
    expect([archived(), await restoresAs(context.target, id, IMAGE)]).toEqual([[], true]);
  },
);

it('sends them after a verification if listings hide the archive', async () => {
  const { context, backUp } = await start({ isListed: false });
  await verifyBackups([], context);
  expect(await restoresAs(context.target, (await backUp(IMAGE)).id, IMAGE)).toBe(true);
});

it('fails a backup whose own files are archived at once', async () => {
  await expect((await start({ isImmediate: true })).backUp(imageOf(3))).rejects.toThrow('archive storage class');
});
