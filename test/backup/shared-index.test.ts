/** A backup whose chunk index is older than its pending manifest, as in a batch. */
import { expect, it } from 'vitest';
import { MemoryFiles, SteppedProcess } from '../../chaos/fixtures/memory-target.ts';
import { ChunkIndex } from '../../src/backup/chunks/chunk-index.ts';
import { chunkKey } from '../../src/backup/chunks/chunks.ts';
import { writeDeletionList } from '../../src/backup/chunks/deletion-lists.ts';
import { ChunkReader } from '../../src/backup/chunks/reader.ts';
import { BackupWriter, type ChunkSink } from '../../src/backup/create/writer.ts';
import { removeBackups } from '../../src/backup/prune/remove.ts';
import { listNames, sha256 } from '../../src/backup/target/format.ts';
import type { Target } from '../../src/backup/target/target.ts';
import { verifyBackups } from '../../src/backup/verify/verify.ts';
import { EMPTY } from '../../src/base/index.ts';
import { removeAsReleased } from './released-prune.ts';
import { backUp, contextOf, imageOf, restoresAs, sourceOf } from './support.ts';

const IMAGE = Buffer.alloc(512, 7);
const HASH = sha256(IMAGE);

async function start(kind: 'inherited' | 'reused' = 'inherited') {
  const files = new MemoryFiles();
  const target = files.connect();
  const base = await backUp(target, IMAGE);
  const chunks = new ChunkIndex(target, 1000);
  const { name } = (await chunks.copiesOf(HASH))[0]!;
  const plan = kind === 'inherited' && { base, unchanged: new Map([[0, HASH]]), changed: [] };
  const source = { ...sourceOf(IMAGE), ...plan };
  const backup = new SteppedProcess(files, (at) => new BackupWriter(source, { ...contextOf(at), chunks }).run());
  const succeeds = () => backup.advance().then(() => restoresAs(target, source.header.id, IMAGE));
  return { files, target, base, name, backup, succeeds, context: { ...contextOf(target), chunks } };
}

const REMOVALS = {
  'this version': (ids: string[], target: Target) => removeBackups(ids, contextOf(target)),
  '0.4.0': removeAsReleased,
};

it.each([
  ['inherited', 'this version'],
  ['inherited', '0.4.0'],
  ['reused', 'this version'],
  ['reused', '0.4.0'],
] as const)('sends a listed and %s chunk that %s prunes, wherever either pauses', async (kind, version) => {
  for (const isBackupFirst of [true, false]) {
    for (let requests = 1, isDone = false; !isDone; requests++) {
      const { files, base, backup, succeeds } = await start(kind);
      const removal = new SteppedProcess(files, (target) => REMOVALS[version]([base], target));
      const [first, second] = isBackupFirst ? [backup, removal] : [removal, backup];
      await first.advance(requests);
      isDone = first.isDone;
      await second.advance();
      await first.advance();
      expect(await succeeds()).toBe(true);
    }
  }
});

it('checks its base after the deletion lists, because a prune may have passed the pending manifests', async () => {
  for (let requests = 1, isDone = false; !isDone; requests++) {
    const { target, base, name, backup, succeeds } = await start();
    const list = await writeDeletionList(target, [name]);
    await backup.advance(requests);
    isDone = backup.isDone;
    for (const key of [`manifests/${base}`, chunkKey(name), list]) await target.remove(key);
    expect(await succeeds()).toBe(true);
  }
});

it('does not rely on an unconfirmed base, whose manifest may have arrived after a prune', async () => {
  const { files, target, base, succeeds } = await start();
  const manifest = files.files.get(`manifests/${base}`)!;
  await removeAsReleased([base], target);
  await target.write(`unconfirmed/${base}`, EMPTY);
  await target.write(`manifests/${base}`, manifest);
  expect(await succeeds()).toBe(true);
});

it('does not rely on a listed file whose replacement is damaged', async () => {
  const { target, name, succeeds, context } = await start();
  await target.remove(chunkKey(name));
  await backUp(target, IMAGE);
  await target.write(`chunks/${(await listNames(target, 'chunks'))[0]}`, IMAGE);
  await verifyBackups([], context);
  expect(await succeeds()).toBe(true);
});

it('sends a chunk once for concurrent backups', async () => {
  const { target, context } = await start();
  await Promise.all([2, 3, 4].map((fill) => new BackupWriter(sourceOf(imageOf(1, fill)), context).run()));
  expect(await listNames(target, 'chunks')).toHaveLength(5);
});

it('publishes no stream that has lost a chunk, and sends it in the next attempt', async () => {
  const { target, base, context } = await start();
  const attempt = () => {
    const { header, confirm } = sourceOf(IMAGE);
    const produce = async (sink: ChunkSink) => {
      if (await sink.isUsable(HASH)) sink.inherit(0, HASH);
      else await sink.put(0, IMAGE);
      return header;
    };
    return new BackupWriter({ id: header.id, bases: [], produce, confirm }, context).run();
  };
  await removeAsReleased([base], target);
  await expect(attempt()).rejects.toMatchObject({ code: 'unavailable' });
  expect(await listNames(target, 'manifests')).toEqual([]);
  expect(await attempt()).toMatchObject({ header: { dataBytes: IMAGE.length } });
  expect(await new ChunkReader(context).read(HASH, IMAGE.length)).toEqual(IMAGE);
});
