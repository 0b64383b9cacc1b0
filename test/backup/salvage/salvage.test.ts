/** Damaged manifests: what `--i-accept-loss` recovers, and that nothing else accepts them. */
import { describe, expect, it } from 'vitest';
import { MemoryFiles } from '../../../chaos/fixtures/memory-target.ts';
import { BackupWriter } from '../../../src/backup/create/writer.ts';
import { readManifest } from '../../../src/backup/manifest.ts';
import { removeBackups } from '../../../src/backup/prune/remove.ts';
import { restoreBackup } from '../../../src/backup/restore.ts';
import { correctHeader } from '../../../src/backup/salvage/header.ts';
import { salvaging } from '../../../src/backup/salvage/salvage.ts';
import { salvageTable } from '../../../src/backup/salvage/table.ts';
import { sha256 } from '../../../src/backup/target/format.ts';
import { openTarget } from '../../../src/backup/target/target.ts';
import { writeTargetFile } from '../../../src/backup/target/target-file.ts';
import { verifyBackups } from '../../../src/backup/verify/verify.ts';
import { MasterKey } from '../../../src/crypto/master-key.ts';
import { BLOCK_BYTES, startNode } from '../fake-node.ts';
import { contextOf, imageOf, sourceOf } from '../support.ts';

const ACCEPT = { acceptLoss: true };
const withByte = (file: Buffer, place: number, byte: number) => Buffer.from(file.with(place, byte));

it.each([
  { what: 'a hash', place: -5, fills: [1, 0, 2, 0], lost: [3], text: 'its position is unverified' },
  { what: 'the version', place: 11, fills: [1, 0, 2, 3], lost: [], text: 'match their checksums' },
])('restores a backup with a wrong byte in $what, only if loss is accepted', async ({ place, fills, lost, text }) => {
  const { backUp, restore, files, context } = await startNode();
  const { id } = await backUp(imageOf(1, 0, 2, 3));
  files.set(`manifests/${id}`, withByte(files.get(`manifests/${id}`)!, place, place < 0 ? 0x78 : 0x39));
  const restored = await restoreBackup({ id, name: 'copy', ...ACCEPT }, context);
  expect(imageOf(...fills).equals(Reflect.get(restored, 'bytes'))).toBe(true);
  expect(restored.lostRanges).toEqual(lost.map((index) => ({ offset: index * BLOCK_BYTES, length: BLOCK_BYTES })));
  expect(restored.warnings).toContainEqual(expect.stringContaining(text));

  await expect(restore(id)).rejects.toThrow(`manifests/${id}`);
  expect(await verifyBackups([], context)).toMatchObject({ ok: false });
  await Promise.allSettled([removeBackups([], context)]);
  expect([...files.keys()].filter((key) => key.startsWith('chunks/'))).toHaveLength(3);
  expect(await backUp(imageOf(1))).toMatchObject({ base: null });
});

it('refuses a newer manifest, and that of another backup', async () => {
  const { backUp, files, context } = await startNode();
  const { id } = await backUp(imageOf(1));
  const { target } = salvaging(ACCEPT, context);
  const file = files.get(`manifests/${id}`)!;
  const json = file.toString().split('\n')[0]!.replace('"version":1', '"version":9');
  files.set(`manifests/${id}`, Buffer.from(`${json}\n${sha256(json)}\n`)).set(`manifests/${'0'.repeat(16)}`, file);
  await expect(readManifest(target, id)).rejects.toThrow('format version 9');
  await expect(readManifest(target, '0'.repeat(16))).rejects.toThrow('belongs to backup');
});

it('corrects any one byte of a header, and guesses no second one', async () => {
  const start = Buffer.from(`{"a":1}\n${sha256('{"a":1}')}\n`);
  const file = Buffer.concat([start, Buffer.from(`0 ${sha256('')}\n`)]);
  const correct = (content: Buffer) => correctHeader(content, () => undefined);
  for (const place of start.keys())
    for (const byte of [0x0a, 0x30, 0xff])
      expect(await correct(withByte(file, place, byte)), `${place}`).toEqual(start);
  expect(await correct(withByte(withByte(file, 2, 0), 5, 0))).toBeNull();
});

describe('a chunk table', () => {
  const hashes = Array.from({ length: 13 }, (_, index) => sha256(String(index)));
  const lines = Buffer.from(hashes.map((hash, index) => `${index} ${hash}\n`).join(''));
  const size = hashes.length * BLOCK_BYTES;
  const header = { ...sourceOf(imageOf()).header, size, dataBytes: size };
  /** A hash that names no chunk is reported when the chunk is read. */
  const outcomesOf = (content: Buffer) => {
    const { table, gaps } = salvageTable(content, header);
    const isInGap = (at: number) => gaps.some(({ offset, length }) => offset <= at && at < offset + length);
    return hashes.map((right, index) => {
      const hash = table.get(index);
      if (isInGap(index * BLOCK_BYTES)) return hash === undefined ? 'lost' : 'wrong';
      return hash === right ? 'right' : hash === undefined || hashes.includes(hash) ? 'wrong' : 'lost';
    });
  };

  it('without holes loses at most one line to a wrong byte, and reports it', () => {
    for (const place of lines.keys())
      for (const byte of Buffer.from('\n 019x')) {
        const faults = outcomesOf(withByte(lines, place, byte)).filter((outcome) => outcome !== 'right');
        if (faults.join() !== 'lost') expect(faults, `${byte} at ${place}`).toEqual([]);
      }
  });

  it('reports what a truncation or a zeroed range has taken', () => {
    for (let end = 0; end < lines.length; end++) {
      const zeroed = Buffer.from(lines).fill(0, end, Math.min(end + 200, lines.length));
      expect([...outcomesOf(lines.subarray(0, end)), ...outcomesOf(zeroed)], `${end}`).not.toContain('wrong');
    }
  });
});

it('loses only the damaged line of an encrypted manifest, not its segment', async () => {
  const [memory, master] = [new MemoryFiles(), new MasterKey()];
  await writeTargetFile(memory.connect(), { id: master.id, isEncrypted: true });
  const context = contextOf(await openTarget(memory.connect(), { key: master.export() }));
  const { id } = (await new BackupWriter(sourceOf(imageOf(...Array(70).fill(1))), context).run()).header;
  const key = `manifests/${id}`;
  const file = memory.files.get(key)!;
  // The magic number, the header, the last hash and the last tag.
  for (const [place, lines] of [
    [0, 70],
    [40, 70],
    [-20, 69],
    [-1, 70],
  ] as const) {
    memory.files.set(key, withByte(file, place, file.at(place)! ^ 0x80));
    await expect(readManifest(context.target, id)).rejects.toThrow('authentication');
    const manifest = await readManifest(salvaging(ACCEPT, context).target, id);
    expect([manifest!.table.size, manifest!.salvaged!.gaps.length]).toEqual([lines, 70 - lines]);
    expect(manifest!.salvaged!.warning).toContain('unverified');
  }
});
