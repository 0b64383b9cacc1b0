/** Each step of the prune protocol. `interleavings.system.test.ts` tries every pair of pauses. */

import { expect, it } from 'vitest';
import { MemoryFiles, SteppedProcess } from '../../../chaos/fixtures/memory-target.ts';
import { chunkKey, writeChunk } from '../../../src/backup/chunks/chunks.ts';
import { readUnusable } from '../../../src/backup/chunks/completeness.ts';
import { writeDeletionList } from '../../../src/backup/chunks/deletion-lists.ts';
import { listCopies } from '../../../src/backup/chunks/listing.ts';
import { ChunkReader } from '../../../src/backup/chunks/reader.ts';
import { removeBackups } from '../../../src/backup/prune/remove.ts';
import { withRestoreLease } from '../../../src/backup/restore-leases.ts';
import { listNames, randomId, sha256 } from '../../../src/backup/target/format.ts';
import type { Target } from '../../../src/backup/target/target.ts';
import { ArchipelagoError, collect } from '../../../src/base/index.ts';
import { backUp, contextOf, imageOf, restoresAs } from '../support.ts';

const IMAGE = Buffer.alloc(512, 7);
const INCREMENTAL = { unchanged: new Map([[0, sha256(IMAGE)]]), changed: [] };
const HOUR_MS = 3_600_000;

async function start(image: Buffer = IMAGE) {
  const files = new MemoryFiles();
  const target = files.connect();
  return { files, target, context: contextOf(target), id: await backUp(target, image) };
}

/** Also checks that no power failure leaves a manifest without its chunk. */
async function expectOneBackup(files: MemoryFiles, when: string): Promise<void> {
  const target = files.afterPowerFailure('').connect();
  const ids = await listNames(target, 'manifests');
  expect(ids, when).toHaveLength(1);
  expect(await restoresAs(target, ids[0]!, IMAGE), when).toBe(true);
  expect(await restoresAs(files.connect(), ids[0]!, IMAGE), when).toBe(true);
}

it.each([
  ['removal', 0],
  ['backup', 0],
  ['backup', 25 * HOUR_MS],
])('a backup gets the chunk that a removal frees, wherever the %s pauses (skew of %d ms)', async (paused, skewMs) => {
  const { files: initial, id } = await start();
  for (let requests = 1, isDone = false; !isDone; requests++) {
    const files = new MemoryFiles(initial.files);
    const removal = new SteppedProcess(files, (target) => removeBackups([id], contextOf(target, skewMs)));
    const backup = new SteppedProcess(files, (target) => backUp(target, IMAGE, INCREMENTAL));
    const [first, second] = paused === 'removal' ? [removal, backup] : [backup, removal];
    await first.advance(requests);
    isDone = first.isDone;
    await second.advance();
    await first.advance();
    await expectOneBackup(files, `after ${requests} requests`);
  }
});

it('a prune finds a pending manifest that is published at any moment', async () => {
  const { files: initial, id } = await start();
  for (let requests = 1, isDone = false; !isDone; requests++) {
    const files = new MemoryFiles(initial.files);
    const move = (from: string, to: string) => files.files.set(to, files.files.get(from)!).delete(from);
    move(`manifests/${id}`, `pending/${id}`);
    const prune = new SteppedProcess(files, (target) => removeBackups([], contextOf(target, 23 * HOUR_MS)));
    await prune.advance(requests);
    isDone = prune.isDone;
    move(`pending/${id}`, `manifests/${id}`);
    await prune.advance();
    await expectOneBackup(files, `after ${requests} requests`);
  }
});

it('a deletion that timed out stays announced until its file is gone', async () => {
  const { files, target, context, id } = await start();
  const late: string[] = [];
  const remove: Target['remove'] = async (key) => {
    if (!key.startsWith('chunks/')) return target.remove(key);
    late.push(key);
    throw new ArchipelagoError('timeout', 'no response');
  };
  await expect(removeBackups([id], contextOf({ ...target, remove }))).rejects.toThrow('no response');
  await backUp(target, IMAGE);
  expect([...(await readUnusable(target))].map(chunkKey)).toEqual(late);
  await removeBackups([], contextOf(target, 25 * HOUR_MS));
  await target.remove(late[0]!);
  await removeBackups([], context);
  expect(await listNames(target, 'deleting')).toEqual([]);
  await expectOneBackup(files, 'at the end');
});

it('a deletion list stays while one of its files exists, and stops backups if it is damaged', async () => {
  const { files, target, id } = await start();
  const names = [`${sha256('gone')}.${id}`, (await listCopies(target, sha256(IMAGE)))[0]!.name];
  const list = await writeDeletionList(target, names);
  await removeBackups([], contextOf(target, 100 * HOUR_MS));
  expect([...(await readUnusable(target))]).toEqual(names);
  for (const content of [names[1]!, 'noise\n']) {
    await target.write(list, Buffer.from(content));
    await expect(backUp(files.connect(), IMAGE)).rejects.toMatchObject({ code: 'corrupt' });
  }
});

it('a prune writes no list that is too long for a backup to read', async () => {
  const { files, target, id } = await start();
  for (let tag = 0; tag < 1300; tag++)
    files.files.set(chunkKey(`${sha256(IMAGE)}.${String(tag).padStart(16, '0')}`), IMAGE);
  let announced = 0;
  const write: Target['write'] = async (key, content) => {
    await target.write(key, content);
    announced = (await readUnusable(target)).size;
  };
  await removeBackups([id], contextOf({ ...target, write }));
  expect(announced).toBe(1301);
});

it('a prune spares the uploads of a backup until its heartbeat expires', async () => {
  const { target, id } = await start();
  await target.write(`running/${id}`, Buffer.alloc(0));
  expect(await removeBackups([id], contextOf(target, 5 * 60_000))).toMatchObject({ removedChunks: 0 });
  expect(await removeBackups([], contextOf(target, HOUR_MS))).toMatchObject({ removedChunks: 1 });
});

it('a prune of a full target shortens its lists, and deletes nothing unannounced', async () => {
  const { target, id } = await start(imageOf(1, 2, 3));
  const withLimit = (bytes: number) => {
    const write: Target['write'] = (key, content) =>
      content.length < bytes ? target.write(key, content) : Promise.reject(new ArchipelagoError('no-space', 'full'));
    return contextOf({ ...target, write });
  };
  await expect(removeBackups([id], withLimit(0))).rejects.toMatchObject({ code: 'no-space' });
  expect(await removeBackups([], withLimit(1))).toMatchObject({ removedChunks: 3 });
});

it('a removal that is cancelled, or names an unknown backup, removes nothing', async () => {
  const { files, context, id } = await start();
  await expect(removeBackups([id], { ...context, signal: AbortSignal.abort() })).rejects.toThrow('aborted');
  await expect(removeBackups([id, '0'.repeat(16)], context)).rejects.toMatchObject({ code: 'not-found' });
  await expectOneBackup(files, 'at the end');
});

/** Adds a second copy of the chunk, which is not yet durable. */
async function startWithDuplicate() {
  const state = await start();
  const [first] = await listCopies(state.target, sha256(IMAGE));
  const second = await writeChunk(state.target, sha256(IMAGE), randomId(), IMAGE);
  return { ...state, keys: [first!.name, second.name].map(chunkKey) };
}

it.each([0, 1])('a prune keeps the intact one of two copies if copy %d is damaged', async (damaged) => {
  const { files, context, keys } = await startWithDuplicate();
  files.files.get(keys[damaged]!)!.fill(0);
  expect(await removeBackups([], context)).toMatchObject({ removedChunks: 1 });
  await expectOneBackup(files, 'at the end');
});

it('a prune deletes no copy if none is intact, or during a restore', async () => {
  const { files, context, keys, id } = await startWithDuplicate();
  expect(await withRestoreLease(id, context, () => removeBackups([], context))).toMatchObject({ removedChunks: 0 });
  for (const key of keys) files.files.get(key)!.fill(0);
  expect(await removeBackups([], context)).toMatchObject({ removedChunks: 0 });
});

it('two prunes that prefer different copies leave one, wherever they pause', async () => {
  const { files: initial } = await startWithDuplicate();
  const reversed = (target: Target): Target => ({
    ...target,
    async *list(...request) {
      yield* (await collect(target.list(...request))).reverse();
    },
  });
  // The earlier requests do not concern chunks.
  for (let first = 10, isFirstDone = false; !isFirstDone; first++) {
    for (let second = 10, isSecondDone = false; !isSecondDone; second++) {
      const files = new MemoryFiles(initial.files);
      const one = new SteppedProcess(files, (target) => removeBackups([], contextOf(target)));
      const other = new SteppedProcess(files, (target) => removeBackups([], contextOf(reversed(target))));
      await one.advance(first);
      await other.advance(second);
      [isFirstDone, isSecondDone] = [one.isDone, other.isDone];
      while (!one.isDone || !other.isDone) for (const prune of [one, other]) await prune.advance(1);
      expect(await listNames(files.connect(), 'chunks'), `after ${first} and ${second} requests`).not.toEqual([]);
    }
  }
});

it('a reader finds the copy that has replaced the one in its index', async () => {
  const { target, context } = await start();
  const reader = new ChunkReader(context);
  await reader.read(sha256(IMAGE), IMAGE.length);
  await target.remove(`chunks/${(await listNames(target, 'chunks'))[0]}`);
  await backUp(target, IMAGE);
  expect(await reader.read(sha256(IMAGE), IMAGE.length)).toEqual(IMAGE);
});
