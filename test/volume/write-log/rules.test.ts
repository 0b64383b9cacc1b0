/** The rules of the write log that its simulator does not check. */
import { describe, expect, it } from 'vitest';
import { BufferPool, Prng } from '../../../src/base/index.ts';
import type { VolumeIo } from '../../../src/volume/index.ts';
import type { Frame } from '../../../src/volume/write-log/frames.ts';
import { LogOverlay } from '../../../src/volume/write-log/overlay.ts';
import { LogPolicy } from '../../../src/volume/write-log/policy.ts';
import { selectReplay } from '../../../src/volume/write-log/replay.ts';

const MIB = 1 << 20;

function frameOf(sequence: number, fields: Partial<Frame> = {}): Frame {
  return { epoch: 1, sequence, start: 1, first: 1, confirmed: 1, records: [], ...fields };
}

describe('a replay', () => {
  it('ends at a gap, unless a later frame or the registry shows that the missing frame was stored', () => {
    expect(selectReplay(7, [frameOf(1), frameOf(3, { confirmed: 2 })], 2).end).toBe(2);
    expect(() => selectReplay(7, [frameOf(1), frameOf(3, { confirmed: 3 })], 0)).toThrow('frame 2 is missing');
    expect(() => selectReplay(7, [frameOf(1)], 3)).toThrow('frame 2 is missing');
  });

  it('leaves out a void frame after the first frame of the next epoch is gone', () => {
    const stored = [frameOf(3), frameOf(4, { epoch: 2, first: 2, start: 3, confirmed: 3 })];
    expect(selectReplay(7, stored, 0)).toEqual({ start: 3, frames: [], end: 3 });
  });
});

it('the overlay serves unaligned reads across blocks, at the end of the largest volume', () => {
  const overlay = new LogOverlay(4 * MIB, new BufferPool());
  const data = Uint8Array.from({ length: 1024 }, (_, at) => at % 251);
  const write = { offset: 2 ** 52 - 4 * MIB - 512, length: 1024, data };
  overlay.reserve(write);
  overlay.apply(frameOf(1, { records: [write] }));
  expect(overlay.dirtyIn({ offset: 0, length: 2 ** 52 })).toEqual([{ offset: write.offset, length: 1024 }]);
  const read = { offset: write.offset + 7, length: 600 };
  expect(overlay.copyOf(overlay.dirtyIn(read)).pieces).toEqual([{ offset: read.offset, data: data.slice(7, 607) }]);
});

it.each([
  { load: 'at depth 16 over 768 MiB', depth: 16, rangeMib: 768, share: 1 },
  { load: 'at depth 1', depth: 1, rangeMib: 768, share: 0 },
  { load: 'at depth 1 with erasure coding', depth: 1, rangeMib: 768, isErasureCoded: true, share: 1 },
  { load: 'over 32 GiB', depth: 16, rangeMib: 32 * 1024, share: 0 },
  { load: 'in sequence', depth: 16, rangeMib: 0, share: 0 },
])('the policy logs $share of the overwrites $load', ({ depth, rangeMib, isErasureCoded = false, share }) => {
  const policy = new LogPolicy(4 * MIB, () => isErasureCoded);
  const random = new Prng(1);
  const decisions = Array.from({ length: 20_000 }, (_, count) => {
    const offset = 4096 * (rangeMib === 0 ? count : random.below(256 * rangeMib));
    const write = { offset, length: 4096, precedingBytes: rangeMib === 0 ? offset : 0 };
    return policy.observe(write as VolumeIo, depth, 32 * MIB);
  });
  expect(decisions.slice(10_000).filter(Boolean).length / 10_000).toBeCloseTo(share, 1);
});

it('the policy logs no start of a stream that is repeated', () => {
  const policy = new LogPolicy(4 * MIB, () => false);
  const decisions = Array.from({ length: 20_000 }, (_, count) => {
    const offset = 4096 * (count % 2000);
    return policy.observe({ offset, length: 4096, precedingBytes: offset } as VolumeIo, 16, 32 * MIB);
  });
  expect(decisions).not.toContain(true);
});
