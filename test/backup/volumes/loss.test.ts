/** What `acceptLoss` accepts, and what it does not. */
import { expect, it } from 'vitest';
import { restoreBackup } from '../../../src/backup/restore.ts';
import { sha256 } from '../../../src/backup/target/format.ts';
import { ArchipelagoError } from '../../../src/base/index.ts';
import { BLOCK_BYTES, startNode } from '../fake-node.ts';
import { imageOf } from '../support.ts';

async function backedUp() {
  const node = await startNode();
  const { id } = await node.backUp(imageOf(1, 2, 3, 4, 2));
  return { ...node, restore: () => restoreBackup({ id, name: 'copy', acceptLoss: true }, node.context) };
}

it('restores the rest, and joins adjacent lost chunks', async () => {
  const { files, routes, restore } = await backedUp();
  const keyOf = (fill: number) => [...files.keys()].find((key) => key.includes(sha256(imageOf(fill))))!;
  files.delete(keyOf(2));
  files.set(keyOf(3), Buffer.from('damage'));
  expect((await restore()).lostRanges).toEqual([
    { offset: BLOCK_BYTES, length: 2 * BLOCK_BYTES },
    { offset: 4 * BLOCK_BYTES, length: BLOCK_BYTES },
  ]);
  expect(imageOf(1, 0, 0, 4, 0).equals(routes.publishRestore()[0]!.bytes)).toBe(true);
});

it.each(['unmounted', 'unavailable'])('accepts nothing from a target that becomes %s', async (fault) => {
  const { files, context, calls, restore } = await backedUp();
  const read = context.target.read.bind(context.target);
  context.target.read = async (key, maxBytes) => {
    if (key.startsWith('chunks/') && fault === 'unavailable') throw new ArchipelagoError('unavailable', 'an outage');
    if (key.startsWith('chunks/')) files.clear();
    return read(key, maxBytes);
  };
  await expect(restore()).rejects.toBeInstanceOf(ArchipelagoError);
  expect(calls).not.toContain('publishRestore');
});
