/** How backups and verifications find truncated, damaged and lost chunk files. */
import { randomBytes } from 'node:crypto';
import { describe, expect, it, vi } from 'vitest';
import { MemoryFiles } from '../../../chaos/fixtures/memory-target.ts';
import { chunkKey, compressChunk } from '../../../src/backup/chunks/chunks.ts';
import { listBackups } from '../../../src/backup/history/list.ts';
import { readManifest } from '../../../src/backup/manifest.ts';
import { removeBackups } from '../../../src/backup/prune/remove.ts';
import { listNames, sha256 } from '../../../src/backup/target/format.ts';
import type { Target } from '../../../src/backup/target/target.ts';
import { verifyBackups } from '../../../src/backup/verify/verify.ts';
import { ArchipelagoError, type ErrorCode } from '../../../src/base/index.ts';
import { longOnly } from '../../support/long-only.ts';
import { backUp, contextOf, imageOf, restoresAs } from '../support.ts';

const NO_SHARE = { from: 0, to: 0 };
const RELEASED_TAG = 'f'.repeat(16);

async function start(image: Buffer, listsByPrefix = true) {
  const memory = new MemoryFiles();
  const target = { ...memory.connect(), listsByPrefix };
  const id = await backUp(target, image);
  const keys = (await listNames(target, 'chunks')).map((name) => `chunks/${name}`);
  const incremental = { base: id, unchanged: (await readManifest(target, id))!.table, changed: [] };
  return { files: memory.files, target, context: contextOf(target), id, keys, incremental };
}

describe.each(['bucket', 'directory'])('in a %s', (kind) => {
  it.each([
    ['this version', 'incremental', [0, 1, 1000, 4096, -1]],
    ['this version', 'full', [0, 1, 1000, 4096, -1]],
    ['0.4.0', 'full', [0, 1, 1000, 4096, -1]],
    ['0.4.0', 'incremental', [0, 1, 1000, 4096, -1]],
  ])('only a truncated file of %s is replaced by the next %s backup', async (version, backup, lengths) => {
    for (const length of [...lengths, Infinity]) {
      const image = randomBytes(8192);
      const { files, target, id, keys, incremental } = await start(image, kind === 'bucket');
      const content = (version === '0.4.0' ? await compressChunk(image) : files.get(keys[0]!)!).subarray(0, length);
      await target.remove(keys[0]!);
      await target.write(version === '0.4.0' ? chunkKey(`${sha256(image)}.${RELEASED_TAG}`) : keys[0]!, content);
      await backUp(target, image, backup === 'full' ? {} : incremental);
      expect(await listNames(target, 'chunks'), `${length} bytes`).toHaveLength(length === Infinity ? 1 : 2);
      expect(await restoresAs(target, id, image)).toBe(true);
    }
  });

  longOnly(it)('each inherited file of 0.4.0 is read once, and again when its size changes', async () => {
    const chunks = Array.from({ length: 80 }, () => Buffer.concat([randomBytes(300)], 64 << 10));
    const image = Buffer.concat(chunks);
    const { files, target, context, id, keys, incremental } = await start(image, kind === 'bucket');
    const released = chunks.map((data) => chunkKey(`${sha256(data)}.${RELEASED_TAG}`));
    for (const key of keys) await target.remove(key);
    for (const [place, key] of released.entries()) await target.write(key, await compressChunk(chunks[place]!));
    const truncate = (key: string) => target.write(key, files.get(key)!.subarray(0, 201));
    const ids = [id];
    const countReads = async () => {
      const read = vi.fn(target.read);
      ids.push(await backUp({ ...target, read }, image, { ...incremental, base: ids.at(-1)! }));
      expect(await restoresAs(target, ids.at(-1)!, image)).toBe(true);
      return read.mock.calls.filter(([key]) => key.startsWith('chunks/')).length;
    };
    await truncate(released[79]!);
    expect(await countReads()).toBe(80);
    expect(await countReads()).toBe(0);
    await removeBackups(ids.splice(0, 2), context);
    expect(await listNames(target, 'sizes')).toEqual(ids);
    await truncate(released[78]!);
    expect(await countReads()).toBe(1);
    // Twelve entries remain.
    await truncate(`sizes/${ids.at(-1)}`);
    expect(await countReads()).toBe(78 - 12);
  });
});

it('reads each chunk in exactly one of consecutive shares', async () => {
  const image = imageOf(...Array.from({ length: 20 }, (_, index) => index + 1));
  const { target, keys } = await start(image);
  await backUp(target, image);
  const reads: string[] = [];
  const read: Target['read'] = (key, maxBytes) => {
    if (key.startsWith('chunks/')) reads.push(key);
    return target.read(key, maxBytes);
  };
  for (const from of [0.625, 0.875, 0.125, 0.375])
    expect((await verifyBackups([], contextOf({ ...target, read }), { from, to: from + 0.25 })).ok).toBe(true);
  expect(reads.sort()).toEqual(keys);
});

it.each(['missing', 'truncated', 'altered'])('names the backups of a %s chunk until it is repaired', async (fault) => {
  const { files, target, context, id, keys, incremental } = await start(imageOf(1));
  const ids = [id, await backUp(target, imageOf(1, 2)), await backUp(target, imageOf(2)), '0'.repeat(16)];
  const verdicts = async (share = NO_SHARE) => (await verifyBackups(ids, context, share)).backups.map(({ ok }) => ok);
  if (fault === 'missing') await target.remove(keys[0]!);
  else await target.write(keys[0]!, Buffer.alloc(fault === 'altered' ? files.get(keys[0]!)!.length : 5));
  if (fault === 'altered') expect(await verdicts({ from: 0.5, to: 1.5 })).toEqual([false, false, true]);
  expect(await verdicts()).toEqual([false, false, true]);
  await backUp(target, imageOf(1), incremental);
  expect(await verdicts()).toEqual([true, true, true]);
  await removeBackups([], context);
  expect([files.has(keys[0]!), await listNames(target, 'damaged')]).toEqual([false, []]);
});

it('repairs the damage that a restore has found with the next backup', async () => {
  const { files, target, id, keys, incremental } = await start(imageOf(1));
  await target.write(keys[0]!, Buffer.alloc(files.get(keys[0]!)!.length));
  const readOnly = { ...target, write: () => Promise.reject(new ArchipelagoError('forbidden', 'injected')) };
  for (const each of [readOnly, target])
    await expect(restoresAs(each, id, imageOf(1))).rejects.toMatchObject({ code: 'corrupt' });
  expect(await restoresAs(target, await backUp(target, imageOf(1), incremental), imageOf(1))).toBe(true);
});

it('marks a file that the server has lost, but nothing in an outage', async () => {
  const { target, id } = await start(imageOf(1));
  const failing = (code: ErrorCode): Target => ({
    ...target,
    read: (key, maxBytes) =>
      key.startsWith('chunks/') ? Promise.reject(new ArchipelagoError(code, 'injected')) : target.read(key, maxBytes),
  });
  await expect(verifyBackups([], contextOf(failing('unavailable')))).rejects.toMatchObject({ code: 'unavailable' });
  await expect(restoresAs(failing('unavailable'), id, imageOf(1))).rejects.toMatchObject({ code: 'unavailable' });
  expect(await listNames(target, 'damaged')).toEqual([]);
  expect(await verifyBackups([], contextOf(failing('io-error')))).toMatchObject({ ok: false });
  expect(await listNames(target, 'damaged')).toHaveLength(2);
  expect(await verifyBackups([], contextOf(target), NO_SHARE)).toMatchObject({ ok: true });
  expect(await listNames(target, 'damaged')).toEqual([]);
});

it('lists a backup as damaged until it passes a verification, and forgets a removed one', async () => {
  const { files, target, context, id, keys } = await start(imageOf(1));
  const intact = await backUp(target, imageOf(2));
  const damagedIds = async () => (await listBackups(context)).backups.flatMap((each) => (each.damaged ? each.id : []));
  const chunk = files.get(keys[0]!)!;
  files.delete(keys[0]!);
  await verifyBackups([], context);
  expect(await damagedIds()).toEqual([id]);
  await verifyBackups([intact], context);
  expect(await damagedIds()).toEqual([id]);
  files.set(keys[0]!, chunk);
  await verifyBackups([id], context);
  expect(await damagedIds()).toEqual([]);
  files.delete(keys[0]!);
  await verifyBackups([], context);
  await removeBackups([id], context);
  expect(await listNames(target, 'damaged')).toEqual([]);
});
