import { crc32 } from 'node:zlib';
import { expect, test } from 'vitest';
import type { Epoch, Generation, VolumeId } from '../../../src/base/index.ts';
import { decodeHeader, encodeHeader } from '../../../src/mapper/core/header.ts';
import { FrameWriter } from '../../../src/mapper/core/journal.ts';
import { applyGenerations, NO_GENERATIONS } from '../../../src/mapper/core/live.ts';
import { decodeSegments } from '../../../src/mapper/core/replay.ts';

const [volume, epoch] = [1 as VolumeId, 2 as Epoch];
const writer = { term: { epoch: 2 ** 33, count: 7 }, client: 2 ** 48 - 1, node: 'n1' };
const live = applyGenerations(NO_GENERATIONS, { kind: 'takeover', generation: 1 as Generation });
const header = { ...live, root: null, segment: 0, regions: { hot: [0, 64], unfenced: [] }, writer };

test('a header with a writer has version 3, and ends with the record', () => {
  const bytes = Buffer.from(encodeHeader(volume, epoch, header));
  expect(bytes[5]).toBe(3);
  expect(bytes.subarray(-31, -4).toString('hex')).toBe('000000020000000000000000000000070000ffffffffffff026e31');
  expect(decodeHeader(bytes, volume).header).toEqual(header);
});

test('a writer whose name extends beyond the header is damage', () => {
  const bytes = Buffer.from(encodeHeader(volume, epoch, header));
  bytes.writeUInt8(3, bytes.length - 7);
  bytes.writeUInt32BE(crc32(bytes.subarray(0, -4)), bytes.length - 4);
  expect(() => decodeHeader(bytes, volume)).toThrow('has an invalid record of a writer');
});

test('a snapshot point and a takeover keep the writer', () => {
  const generation = 2 as Generation;
  expect(applyGenerations(header, { kind: 'naming', generation, closeOthers: true }).writer).toEqual(writer);
  expect(applyGenerations(header, { kind: 'takeover', generation }).writer).toEqual(writer);
});

test('writers are replayed between other records, also from a frame that has outgrown its buffer', () => {
  const frames = new FrameWriter({ volume, epoch, segment: 0, bootId: 'boot', predecessor: null });
  const changes = Array.from({ length: 64 }, (_, index) => [
    { kind: 'writer', writer: { ...writer, node: 'n'.repeat(4 * index) } } as const,
    { kind: 'absent', index } as const,
  ]).flat();
  frames.begin();
  for (const change of changes) frames.add(change);
  const segments = [{ number: 0, bytes: frames.finish(null) }];
  expect(decodeSegments(segments, { volume, bootId: 'boot', fromSegment: 0 }).changes).toEqual(changes);
});
