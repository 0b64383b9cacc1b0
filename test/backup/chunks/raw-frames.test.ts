import { createHash } from 'node:crypto';
import { zstdCompressSync, zstdDecompressSync } from 'node:zlib';
import { expect, it } from 'vitest';
import { unpackRawFrame } from '../../../src/backup/chunks/raw-frames.ts';

const incompressible = (outputLength: number) => createHash('shake128', { outputLength }).digest();

it.each([512, 65_536, 131_072, 131_584, 1 << 20])('unpacks %i incompressible bytes', (length) => {
  const data = incompressible(length);
  expect(unpackRawFrame(zstdCompressSync(data, { chunkSize: 2 << 20 }))?.equals(data)).toBe(true);
});

it('leaves a partly compressed frame to the decompressor', () => {
  const data = Buffer.concat([incompressible(300_000)], 1 << 20);
  const frame = zstdCompressSync(data);
  expect(unpackRawFrame(frame)).toBeNull();
  expect(zstdDecompressSync(frame).equals(data)).toBe(true);
});

it('accepts no frame with a damaged header or another length', () => {
  const frame = zstdCompressSync(incompressible(200_000));
  for (const offset of [...Array(12).keys(), 131_084, 131_085, 131_086]) {
    for (let bit = 0; bit < 8; bit++)
      expect(unpackRawFrame(Buffer.from(frame.with(offset, frame[offset]! ^ (1 << bit))))).toBeNull();
    expect(unpackRawFrame(frame.subarray(0, offset))).toBeNull();
  }
  for (const change of [-1, 1]) expect(unpackRawFrame(Buffer.concat([frame], frame.length + change))).toBeNull();
});
