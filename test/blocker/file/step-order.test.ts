/** The file driver syncs a file or an entry before the change that makes a power failure depend on it. */
import { existsSync, mkdirSync, rmSync, statSync } from 'node:fs';
import { expect, it, onTestFinished } from 'vitest';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { backupPartsIn } from '../../../src/blocker/file/backup-parts.ts';
import { restoreBlock } from '../../../src/blocker/file/objects/restore-block.ts';
import { writeStatusRecord } from '../../../src/blocker/file/status-records.ts';
import { createStoreDirectory, prepareDirectory, replaceSuperblock } from '../../../src/blocker/file/superblock.ts';
import type { FileSystem } from '../../../src/blocker/file/system/file-system.ts';
import { STATUS_RECORD_BYTES } from '../../../src/blocker/store.ts';
import { done, generationOf, owner, pattern } from '../../contract/store-support.ts';
import { FaultySyncs, freshDirectory, openFiles, removeDirectory } from '../support.ts';

const GENERATION = generationOf(7);

/** Takes volume 1 over under epoch 2. `trace` has the syncs as they end, and the changes as they start. */
async function takeOver() {
  const directory = freshDirectory();
  const trace: string[] = [];
  const record = (step: string) => trace.push(step.replace(/\S*(?=volumes|blocks)/, '').replace(/\/0+/g, '/'));
  const syncs = new FaultySyncs();
  // The sync of the previous owner's objects runs independently of the log.
  syncs.doing = (what) => what.startsWith('file system') || record(`sync ${what}`);
  const promises = { ...syncs.files.promises };
  for (const name of ['writeFile', 'rename', 'rm'] as const)
    promises[name] = (...parameters: unknown[]) => {
      record(`${name} ${parameters[0]}`);
      return Reflect.apply(syncs.files.promises[name], null, parameters);
    };
  const store = await openFiles(directory, { files: { ...syncs.files, promises }, clock: new ManualClock() });
  onTestFinished(() => store.close().finally(() => removeDirectory(directory)));
  const first = await owner(store);
  await done((waiter) => first.object(GENERATION, 1).create(0, pattern(1, 512), waiter));
  await first.writeHeader(pattern(1, 100));
  await first.sync();
  trace.length = 0;
  const volume = await owner(store, 1, 2, false);
  return { directory, syncs, trace, volume };
}

it('syncs a copied log, then its marker, then its parents, and only then removes the previous log', async () => {
  const { trace, volume } = await takeOver();
  await volume.syncJournal();
  expect(trace).toEqual([
    'sync data volumes/1/2/header',
    'sync directory volumes/1/2',
    'writeFile volumes/1/2/settled',
    'sync directory volumes/1/2',
    'sync directory volumes/1',
    'sync directory volumes',
    'rm volumes/1/1',
  ]);
});

it('durably renames an abandoned log before it removes its files', async () => {
  const { trace, volume } = await takeOver();
  await volume.abandon?.();
  expect(trace.slice(-3)).toEqual(['rename volumes/1/2', 'sync directory volumes/1', 'rm volumes/1/2.tmp']);
});

it.each([
  ['copy', /^data .*claims/],
  ["owner's log", /^directory .*volumes$/],
])('a fence does not replace the object unless its %s is durable', async (_, failing) => {
  const { directory, syncs, volume } = await takeOver();
  const inode = () => statSync(`${directory}/blocks/0000000000000007/00000001`).ino;
  const before = inode();
  syncs.failing = failing;
  await expect(done((waiter) => volume.object(GENERATION, 1).fence(waiter))).rejects.toThrow('EIO');
  expect(inode()).toBe(before);
});

it('keeps the unsynced marker until the journal is durable too', async () => {
  const { directory, syncs, volume } = await takeOver();
  await volume.sync();
  await volume.writePage(GENERATION, 1, pattern(1, 100));
  await done((waiter) => volume.appendJournal(0, 0, pattern(1, 100), waiter));
  syncs.failing = /^data .*volumes/;
  await Promise.allSettled([volume.syncObjects?.()]);
  expect(existsSync(`${directory}/volumes/0000000000000001/0000000000000002/unsynced`)).toBe(true);
});

it("syncs the entry of a generation's directory once for each ownership, and again if it is created anew", async () => {
  const { directory, trace, volume } = await takeOver();
  await volume.sync();
  const createAndSync = async (index: number) => {
    trace.length = 0;
    await done((waiter) => volume.object(GENERATION, index).create(0, pattern(1, 512), waiter));
    await volume.sync();
    return trace.filter((step) => step.startsWith('sync directory')).sort();
  };
  const [parent, own] = ['sync directory blocks', 'sync directory blocks/7'];
  expect(await createAndSync(2)).toEqual([parent, own]);
  expect(await createAndSync(3)).toEqual([own]);
  rmSync(`${directory}/blocks/0000000000000007`, { recursive: true });
  expect(await createAndSync(4)).toEqual([parent, own]);
});

const BYTES = pattern(1, STATUS_RECORD_BYTES);

it.each<[string, (files: FileSystem, root: string) => Promise<unknown>, string]>([
  ['a store directory', (files, root) => createStoreDirectory(files, `${root}/a/b`), 'sync ./a, sync .'],
  ['a superblock', (files, root) => prepareDirectory(files, root, 'cluster'), 'sync data, link, sync .'],
  [
    'an incarnation',
    (files, root) => replaceSuperblock(files, root, { clusterId: 'cluster', incarnation: 1 }),
    'sync data, rename, sync .',
  ],
  ['a status record', (files, root) => writeStatusRecord(files, root, 'n1', BYTES), 'sync data, sync ./notes, sync .'],
  [
    'a registry backup',
    (files, root) => backupPartsIn(files, root).writePart({ set: 1, part: 0 }, BYTES),
    'sync ., sync data, rename, sync ./registry',
  ],
  [
    'a restored block',
    (files, root) => {
      mkdirSync(`${root}/blocks`);
      return restoreBlock(files, root, { generation: GENERATION, index: 0 }, BYTES);
    },
    'sync data, link, sync ./blocks/0000000000000007, sync ./blocks',
  ],
])('makes %s durable from its content up to its parents', async (_, write, expected) => {
  const root = freshDirectory();
  onTestFinished(() => removeDirectory(root));
  const trace: string[] = [];
  const syncs = new FaultySyncs();
  syncs.doing = (what) =>
    trace.push(what.startsWith('data') ? 'sync data' : what.replace(`directory ${root}`, 'sync .'));
  const promises = { ...syncs.files.promises };
  for (const name of ['link', 'rename'] as const)
    promises[name] = (from: string, to: string) => {
      trace.push(name);
      return syncs.files.promises[name](from, to);
    };
  await write({ ...syncs.files, promises }, root);
  expect(trace.join(', ')).toBe(expected);
});
