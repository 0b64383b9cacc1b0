/** The requests to a bucket that also holds the chunks of many other volumes. */

import { expect, it } from 'vitest';
import { MemoryFiles } from '../../chaos/fixtures/memory-target.ts';
import { ByteBudget } from '../../src/backup/byte-budget.ts';
import { ChunkIndex } from '../../src/backup/chunks/chunk-index.ts';
import { chunkKey } from '../../src/backup/chunks/chunks.ts';
import { writeDeletionList } from '../../src/backup/chunks/deletion-lists.ts';
import { BackupWriter } from '../../src/backup/create/writer.ts';
import { HashTable } from '../../src/backup/hash-table.ts';
import { listBackups } from '../../src/backup/history/list.ts';
import { readManifest } from '../../src/backup/manifest.ts';
import { removeBackups } from '../../src/backup/prune/remove.ts';
import { sha256 } from '../../src/backup/target/format.ts';
import type { Target } from '../../src/backup/target/target.ts';
import { verifyBackups } from '../../src/backup/verify/verify.ts';
import { collect, EMPTY, nextTurn } from '../../src/base/index.ts';
import { backUp, contextOf, imageOf, restoresAs, sourceOf } from './support.ts';

const FILLS = Array.from({ length: 40 }, (_, index) => index + 1);

/** The foreign chunks are evenly spaced, and exist only in listings. */
async function start(foreign: number) {
  let requests = 0;
  const listed: string[] = [];
  const own = new MemoryFiles().connect(async () => void requests++);
  const stat = async () => ({ sizeBytes: 1000, modifiedAtMs: 0 });
  const target: Target = {
    ...own,
    async *list(directory, prefix) {
      listed.push(directory);
      const entries = await collect(own.list(directory, prefix));
      if (directory.startsWith('chunks') && !prefix) {
        const shard = Number.parseInt(directory.slice(7), 16);
        const [from, to] = (shard >= 0 ? [shard, shard + 1] : [0, 256]).map((at) => Math.ceil((at * foreign) / 256));
        for (let at = from!; at < to!; at++) {
          if (at > from! && (at - from!) % 1000 === 0) requests++;
          const digits = Math.floor((at * 2 ** 32) / foreign).toString(16);
          yield { key: chunkKey(`${digits.padStart(8, '0').repeat(8)}.${'0'.repeat(16)}`), stat };
        }
      }
      yield* entries;
    },
  };
  const base = await backUp(target, imageOf(...FILLS));
  const unchanged = (await readManifest(target, base))!.table;
  unchanged.delete(0);
  const context = contextOf(target);
  const increment = (fill: number, chunks = new ChunkIndex(target)) => {
    const source = { ...sourceOf(imageOf(...FILLS.with(0, fill))), base, unchanged, changed: [0] };
    return new BackupWriter(source, { ...context, chunks }).run();
  };
  const count = async (work: () => Promise<unknown>) => {
    requests = listed.length = 0;
    await work();
    return requests;
  };
  return { target, context, base, listed, increment, count };
}

it('backs up, restores, verifies and lists with as many requests beside 10^6 chunks as beside 10^5', async () => {
  const measure = async (foreign: number) => {
    const { target, context, base, increment, count } = await start(foreign);
    return [
      await count(() => increment(99)),
      await count(() => restoresAs(target, base, imageOf(...FILLS))),
      await count(() => verifyBackups([base], context)),
      await count(() => target.write(`unconfirmed/${base}`, EMPTY).then(() => listBackups(context))),
    ];
  };
  const counts = await measure(1e5);
  expect(Math.max(...counts)).toBeLessThan(2 * FILLS.length + 10);
  expect(await measure(1e6)).toEqual(counts);
});

it.each([0, 3000, 20_000])('shares one listing of %d foreign chunks among the backups of a batch', async (foreign) => {
  const { target, increment, count } = await start(foreign);
  const chunks = new ChunkIndex(target, 1000);
  await increment(98, chunks);
  expect(await count(() => increment(99, chunks))).toBeLessThan(20);
});

it.each([
  [0, 16],
  [1e5, 32],
])('restores beside %d foreign chunks with %d in flight, which hides any lookups', async (foreign, expected) => {
  const { target, base } = await start(foreign);
  let [inFlight, peak] = [0, 0];
  const read: Target['read'] = async (...request) => {
    peak = Math.max(peak, ++inFlight);
    await nextTurn();
    inFlight--;
    return target.read(...request);
  };
  expect([await restoresAs({ ...target, read }, base, imageOf(...FILLS)), peak]).toEqual([true, expected]);
});

it('reads each header and each deletion list once in a run', async () => {
  const { target, context, base, increment, count } = await start(0);
  const first = await count(() => listBackups(context));
  expect(await count(() => listBackups(context))).toBe(first - 1);
  await writeDeletionList(target, [`${sha256('')}.${base}`]);
  const withList = await count(() => increment(98));
  expect(await count(() => increment(99))).toBe(withList - 1);
});

it('lists again after a listing has failed', async () => {
  const { target, increment } = await start(3000);
  let calls = 0;
  const list: Target['list'] = (...request) => {
    if ([1, 3].includes(++calls)) throw new Error('outage');
    return target.list(...request);
  };
  const chunks = new ChunkIndex({ ...target, list }, 1000);
  for (const _ of ['sample', 'listing']) await expect(increment(99, chunks)).rejects.toThrow('outage');
  expect(await increment(99, chunks)).toMatchObject({ readBytes: imageOf(99).length });
});

it('prunes thousands of chunks without listing the manifests for each deletion list', async () => {
  const { target, context, base, listed, count } = await start(5000);
  await count(async () => expect(await removeBackups([], context)).toMatchObject({ removedChunks: 5000 }));
  expect(listed.filter((directory) => directory === 'manifests')).toHaveLength(2);
  expect(await restoresAs(target, base, imageOf(...FILLS))).toBe(true);
});

it('distinguishes hashes by each of their first 28 digits', () => {
  const hashes = Array.from({ length: 28 }, (_, at) => `${'f'.repeat(at)}9`.padEnd(64, 'f'));
  const table = new HashTable(1);
  for (const offset of [0, 100]) for (const [at, hash] of hashes.entries()) table.add(hash, at + offset);
  table.delete(hashes[9]!);
  const values = hashes.map((hash) => table.get(hash).map(([value]) => value));
  expect(values).toEqual(hashes.map((_, at) => (at === 9 ? [] : [at, at + 100])));
  expect([table.has(sha256('')), table.has('f'.repeat(64))]).toEqual([false, false]);
});

it('bounds concurrent reads by number and bytes, and runs an oversized one alone', async () => {
  const budget = new ByteBudget(10, 3);
  const peaks: number[] = [];
  let held = 0;
  const hold = async (bytes: number) => {
    held += bytes;
    peaks.push(held);
    await nextTurn();
    held -= bytes;
  };
  await Promise.all([1, 1, 1, 1, 20, 6, 6].map((bytes) => budget.run(bytes, () => hold(bytes))));
  expect([Math.max(...peaks.slice(0, 4)), ...peaks.slice(4)]).toEqual([3, 20, 6, 6]);
});
