/** Stored metadata that passes its checksum, but that no writer produces. */
import { expect, it } from 'vitest';
import { crc32, type Epoch, type VolumeId } from '../../src/base/index.ts';
import { objectsOf } from '../../src/mapper/core/entry.ts';
import { decodeHeader, encodeHeader } from '../../src/mapper/core/header.ts';
import { NO_GENERATIONS } from '../../src/mapper/core/live.ts';
import { decodeCell } from '../../src/mapper/table/core/cell.ts';
import { encodePage, TablePage } from '../../src/mapper/table/core/page.ts';
import { codeOf, generation, partialEntry } from './core/support.ts';

it('a block object that is its own base counts once, as the extent form requires', () => {
  expect(objectsOf(partialEntry(3, 7, 7))).toEqual([{ generation: 7, index: 3 }]);
});

it('a header is corrupt if its segment number cannot be incremented', () => {
  const live = { ...NO_GENERATIONS, namingGeneration: generation(1), liveGenerations: [generation(1)] };
  const bytes = Buffer.from(encodeHeader(1 as VolumeId, 1 as Epoch, { ...live, root: null, segment: 1 }));
  bytes.writeBigUInt64BE(BigInt(Number.MAX_SAFE_INTEGER), 64);
  bytes.writeUInt32BE(crc32(bytes.subarray(0, -4)), bytes.length - 4);
  expect(() => decodeHeader(bytes, 1 as VolumeId)).toThrow('invalid number at byte 64');
});

const page = (keys: string[], level = 0, cell = '\0') =>
  encodePage(
    level,
    keys.map((key) => ({ key, cell })),
  );

it.each([
  ['a row beyond its end', page(['a', 'b']).fill(1, 16, 17)],
  ['a key beyond its row', page(['a', 'b']).fill(9, 25, 26)],
  ['keys out of order', page(['a', 'long key 2', 'long key 1'])],
  ['a repeated key', page(['a', 'b', 'b'])],
  ['a short reference', page(['a'], 1)],
  ['an unsafe reference', page(['a'], 1, '\xff'.repeat(28))],
])('a table page with %s is corrupt', (_, bytes) => {
  const ref = { generation: generation(1), sequence: 1, blocks: 1, checksum: crc32(bytes) };
  expect(codeOf(() => new TablePage(ref, bytes))).toBe('corrupt');
});

it.each(['', '7f', '01000101', '01010100', '0101ffffffffffffff0f09'])("the cell '%s' is corrupt", (hex) => {
  expect(codeOf(() => decodeCell(Buffer.from(hex, 'hex').toString('latin1')))).toBe('corrupt');
});
