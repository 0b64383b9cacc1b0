import { expect, test } from 'vitest';
import type { Epoch, Generation, PageRef, VolumeId } from '../../../src/base/index.ts';
import { decodeHeader, encodeHeader } from '../../../src/mapper/core/header.ts';
import { FrameWriter } from '../../../src/mapper/core/journal.ts';
import { applyGenerations, NO_GENERATIONS } from '../../../src/mapper/core/live.ts';
import { decodeSegments } from '../../../src/mapper/core/replay.ts';
import type { VolumeHeader } from '../../../src/mapper/core/types.ts';

const [volume, epoch, generation] = [1 as VolumeId, 2 as Epoch, (2 ** 33) as Generation];
const rootOf = (sequence: number): PageRef => ({ generation, sequence, checksum: 2 ** 32 - 1, blocks: 3 });
const live = applyGenerations(NO_GENERATIONS, { kind: 'takeover', generation });
const plain: VolumeHeader = { ...live, root: null, segment: 0, regions: { hot: [0, 64], unfenced: [] } };
const withRoots = (...sequences: number[]) =>
  sequences.reduce((header, each) => applyGenerations(header, { kind: 'contentRoot', root: rootOf(each) }), plain);

test('a header keeps its content roots, with and without a writer', () => {
  const writer = { term: { epoch: 1, count: 7 }, client: 2, node: 'n1' };
  for (const header of [withRoots(1, 2), { ...withRoots(1), writer }])
    expect(decodeHeader(encodeHeader(volume, epoch, header), volume).header).toEqual(header);
  expect(applyGenerations(withRoots(1), { kind: 'contentChanged' })).toEqual(plain);
});

test('the first content root and the last 15 stay, each once', () => {
  const sequences = Array.from({ length: 20 }, (_, place) => place + 1);
  expect(withRoots(...sequences, 20).contentRoots).toEqual([1, ...sequences.slice(5)].map(rootOf));
});

test('content roots and their end are replayed between other records', () => {
  const frames = new FrameWriter({ volume, epoch, segment: 0, bootId: 'boot', predecessor: null });
  const absent = { kind: 'absent', index: 1 } as const;
  const changes = [{ kind: 'contentRoot', root: rootOf(1) }, absent, { kind: 'contentChanged' }, absent] as const;
  frames.begin();
  for (const change of changes) frames.add(change);
  const segments = [{ number: 0, bytes: frames.finish(null) }];
  expect(decodeSegments(segments, { volume, bootId: 'boot', fromSegment: 0 }).changes).toEqual(changes);
});
