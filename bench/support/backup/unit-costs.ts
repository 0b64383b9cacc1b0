/** The seconds that one process takes for each chunk or manifest of a target. The measurements change the target. */
import assert from 'node:assert/strict';
import { ChunkIndex } from '../../../src/backup/chunks/chunk-index.ts';
import { hashOf } from '../../../src/backup/chunks/chunks.ts';
import { listChunks } from '../../../src/backup/chunks/listing.ts';
import { PARALLEL_REQUESTS, type TargetContext } from '../../../src/backup/context.ts';
import { listHeaders } from '../../../src/backup/history/list.ts';
import { encodeManifest, readManifest } from '../../../src/backup/manifest.ts';
import { findManifestFiles, forEachManifest } from '../../../src/backup/manifest-files.ts';
import { removeBackups } from '../../../src/backup/prune/remove.ts';
import { CHUNKS, MANIFESTS, randomId, sha256 } from '../../../src/backup/target/format.ts';
import { type Target, withTarget } from '../../../src/backup/target/target.ts';
import { verifyBackups } from '../../../src/backup/verify/verify.ts';
import { forEachBounded } from '../../../src/base/index.ts';
import { systemClock as clock } from '../../../src/daemon/clock.ts';

/** As in a prune. */
const PARALLEL_LISTINGS = 8;
const LARGE_MANIFESTS = 256;
/** Enough for the index to exceed the CPU's caches. */
const INDEXED_CHUNKS = 1_280_000;

/** `work` returns its number of items. */
async function secondsEach(work: () => Promise<number>): Promise<number> {
  const startedMs = performance.now();
  const count = await work();
  assert(count > 0);
  return (performance.now() - startedMs) / 1000 / count;
}

function inTarget<Result>(location: string, work: (context: TargetContext) => Promise<Result>): Promise<Result> {
  return withTarget(location, { clock }, (target) => work({ target, clock, signal: new AbortController().signal }));
}

export function measureChunks(location: string) {
  return inTarget(location, async (context) => {
    const ids = (await listHeaders(context)).headers.map(({ id }) => id);
    return {
      verification: await secondsEach(async () => (await verifyBackups([], context, { from: 0, to: 1 })).chunks),
      deletion: await secondsEach(async () => (await removeBackups(ids, context)).removedChunks),
    };
  });
}

/** An entry is one of `entries` lines of a manifest, which is downloaded and parsed. */
export function measureMetadata(location: string, entries: number) {
  return inTarget(location, async (context) => {
    const { target } = context;
    const header = await secondsEach(async () => (await listHeaders(context)).headers.length);
    const listing = await secondsEach(async () => {
      let count = 0;
      await forEachBounded('0123456789abcdef', PARALLEL_LISTINGS, async (digit) => {
        for await (const _ of listChunks(target, CHUNKS, digit)) count++;
      });
      return count;
    });
    const model = (await listHeaders(context)).headers[0]!;
    const table = new Map(Array.from({ length: entries }, (_, index) => [index, sha256(String(index))]));
    const ids = Array.from({ length: LARGE_MANIFESTS }, randomId);
    await forEachBounded(ids, PARALLEL_REQUESTS, (id) =>
      target.write(
        `${MANIFESTS}/${id}`,
        encodeManifest({ header: { ...model, id, size: entries * model.chunkSize }, table }),
      ),
    );
    const files = [...(await findManifestFiles(target, ids)).values()];
    const entry = await secondsEach(async () => {
      await forEachManifest(files, async (id) => assert.equal((await readManifest(target, id))!.table.size, entries));
      return files.length * entries;
    });
    return { header, listing, entry };
  });
}

/** `bytes` includes outgrown tables that are not collected yet. */
export function measureIndex() {
  const names = Array.from({ length: INDEXED_CHUNKS }, (_, place) => [sha256(String(place)), '0'.repeat(16)].join('.'));
  const index = new ChunkIndex({} as Target);
  const each = (use: (name: string) => unknown) => {
    const startedMs = performance.now();
    for (const name of names) use(name);
    return (performance.now() - startedMs) / 1000 / names.length;
  };
  const before = process.memoryUsage().arrayBuffers;
  const insertion = each((name) => index.add({ name, sizeBytes: 1 }));
  const lookup = each((name) => assert.equal(index.cachedCopiesOf(hashOf(name)).length, 1));
  return { insertion, lookup, bytes: (process.memoryUsage().arrayBuffers - before) / names.length };
}
