/** The orders of requests on which backups rely after a power failure, and beside another process. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { MemoryFiles } from '../../chaos/fixtures/memory-target.ts';
import { ChunkIndex } from '../../src/backup/chunks/chunk-index.ts';
import { writeChunk } from '../../src/backup/chunks/chunks.ts';
import { findMissingChunks } from '../../src/backup/chunks/completeness.ts';
import { writeDeletionList } from '../../src/backup/chunks/deletion-lists.ts';
import { confirmComplete, sweepWriters } from '../../src/backup/prune/leftovers.ts';
import { References } from '../../src/backup/prune/references.ts';
import { removeBackups } from '../../src/backup/prune/remove.ts';
import { listNames, randomId, sha256 } from '../../src/backup/target/format.ts';
import type { Target } from '../../src/backup/target/target.ts';
import { HiddenVolume } from '../../src/backup/volumes/hidden-volume.ts';
import { EMPTY, nextTurn } from '../../src/base/index.ts';
import { NbdClient } from '../../src/nbd/client.ts';
import { backUp, contextOf } from './support.ts';

type Files = MemoryFiles['files'];

const IMAGE = Buffer.alloc(512, 7);
const HASH = sha256(IMAGE);
const SHARD = `chunks/${HASH.slice(0, 2)}`;
const report = () => undefined;

/** Makes one backup. `trace` has the changes and syncs. */
async function start() {
  const memory = new MemoryFiles();
  const plain = memory.connect();
  const trace: string[] = [];
  const target: Target = {
    ...plain,
    write: (key, ...rest) => plain.write(key, ...rest).finally(() => trace.push(`write ${key}`)),
    remove: (key) => plain.remove(key).finally(() => trace.push(`remove ${key}`)),
    // A sync is slow, so a step that does not wait for it comes first.
    sync: (directory) => nextTurn().then(() => void trace.push(`sync ${directory}`)),
  };
  /** Expects that exactly these steps have ended, in this order. A step is the prefix of a request. */
  const expectSteps = (...steps: string[]) =>
    expect(trace.flatMap((request) => steps.find((step) => request.startsWith(step)) ?? [])).toEqual(steps);
  const id = await backUp(target, IMAGE);
  const [chunk] = await listNames(target, SHARD);
  return { files: memory.files, target, context: contextOf(target), id, chunk: chunk!, trace, expectSteps };
}

/** Repeats `check`, with the change of another process before its first request, then before its second, and so on. */
async function atEachRequest(
  initial: Files,
  change: (files: Files) => unknown,
  check: (target: Target) => Promise<void>,
) {
  for (let at = 0, requests = 1; at < requests; at++) {
    const memory = new MemoryFiles(initial);
    requests = 0;
    await check(memory.connect(async () => void (requests++ === at && change(memory.files))));
  }
}

const move = (from: string, to: string) => (files: Files) => files.set(to, files.get(from)!).delete(from);

it('a backup makes its chunks and its marker durable before its manifest, and that before it succeeds', async () => {
  const { expectSteps } = await start();
  expectSteps('write pending', `sync ${SHARD}`, 'write manifests', 'sync manifests', 'remove pending');
  expectSteps('write unconfirmed', 'sync unconfirmed', 'write manifests', 'remove unconfirmed', 'sync unconfirmed');
});

it('a removal syncs the manifests before it removes a run, before its backups, and before their chunks', async () => {
  const { target, context, id, trace, expectSteps } = await start();
  const run = await backUp(target, IMAGE);
  trace.length = 0;
  await removeBackups([id, run], context, { leading: new Set([run]) });
  const sync = 'sync manifests';
  expectSteps(
    sync,
    `remove manifests/${run}`,
    sync,
    `remove manifests/${id}`,
    sync,
    'write deleting',
    sync,
    'remove chunks',
    'remove deleting',
  );
});

it('a prune makes the deletion of a damaged file durable before it removes the marker', async () => {
  const { files, context, id, chunk, trace, expectSteps } = await start();
  files.set(`damaged/${chunk}`, Buffer.alloc(0));
  trace.length = 0;
  await removeBackups([id], context);
  expectSteps('remove chunks', `sync ${SHARD}`, 'remove damaged');
});

it('a prune makes the backup of a dead writer durable before it confirms it', async () => {
  const { target, context, id, trace, expectSteps } = await start();
  await target.write(`unconfirmed/${id}`, EMPTY);
  trace.length = 0;
  await confirmComplete(context, report);
  expectSteps(`sync ${SHARD}`, 'sync manifests', 'remove unconfirmed');
});

it('one pass over the manifests finds a backup that is published meanwhile', async () => {
  const { files, id } = await start();
  move(`manifests/${id}`, `pending/${id}`)(files);
  await atEachRequest(files, move(`pending/${id}`, `manifests/${id}`), async (target) => {
    const references = new References(target);
    await references.update(report);
    expect(references.has(HASH)).toBe(true);
  });
});

it('one pass over the writers finds a backup that is interrupted meanwhile', async () => {
  const { files, target, id } = await start();
  await target.write(`running/${id}`, EMPTY);
  await atEachRequest(files, move(`running/${id}`, `interrupted/${id}`), async (target) => {
    const { running, interrupted } = await sweepWriters(true, contextOf(target));
    expect([...running, ...interrupted]).not.toEqual([]);
  });
});

it('a backup does not rely on a file whose announced deletion ends meanwhile', async () => {
  const { files, target, chunk } = await start();
  const list = await writeDeletionList(target, [chunk]);
  const endDeletion = (files: Files) => files.delete(`${SHARD}/${chunk}`) && files.delete(list);
  await atEachRequest(files, endDeletion, async (target) => {
    const options = { index: new ChunkIndex(target), bases: [], report };
    expect(await findMissingChunks(target, new Map([[0, HASH]]), options)).toEqual([0]);
  });
});

it('a prune keeps the deletion list of a file that is newer than its listing', async () => {
  const { files, target } = await start();
  const before = new Map(files);
  const key = `${SHARD}/${(await writeChunk(target, HASH, randomId(), IMAGE)).name}`;
  const list = await writeDeletionList(target, [key.slice(SHARD.length + 1)]);
  const announce = (into: Files) => into.set(key, files.get(key)!).set(list, files.get(list)!);
  await atEachRequest(before, announce, async (target) => {
    await removeBackups([], contextOf(target));
    if ((await target.stat(key)) !== null) expect(await target.stat(list)).not.toBeNull();
  });
});

it('a prune does not keep only the copy whose announced deletion ends meanwhile', async () => {
  const { files, target, chunk } = await start();
  const { name: other } = await writeChunk(target, HASH, randomId(), IMAGE);
  let list: string | undefined;
  const racing: Target = {
    ...target,
    async write(key, ...rest) {
      // The other prune has decided before this one announces its own choice.
      if (key.startsWith('deleting/')) list ??= await writeDeletionList(target, [chunk]);
      return target.write(key, ...rest);
    },
    list(directory, ...rest) {
      if (directory === 'deleting' && list !== undefined)
        for (const key of [`${SHARD}/${chunk}`, list]) files.delete(key);
      return target.list(directory, ...rest);
    },
  };
  await removeBackups([], contextOf(racing));
  expect(await listNames(target, SHARD)).toEqual([other]);
});

it('a restore flushes a hidden volume after its last write, before the volume can be published', async () => {
  const { context } = await start();
  const trace: string[] = [];
  const step = (name: string) => () => nextTurn().then(() => trace.push(name));
  const disk = { sizeBytes: IMAGE.length, write: step('write'), flush: step('flush') };
  const connect = vi.spyOn(NbdClient, 'connect').mockResolvedValue(disk as never);
  onTestFinished(() => connect.mockRestore());
  const volume = new HiddenVolume({ uri: '' } as never, null, context as never);
  const header = { size: IMAGE.length, chunkSize: IMAGE.length };
  await volume.fill({ header, table: new Map([[0, HASH]]) } as never, false);
  expect(trace).toEqual(['write', 'flush']);
});
