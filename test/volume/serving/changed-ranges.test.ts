/** Extents against a base snapshot, at the owner and through another node, compared with the data and with `diff`. */
import { expect, test } from 'vitest';
import { BLOCK_BYTES } from '../../../chaos/sim/ownership/cluster.ts';
import { submit, write } from '../../../chaos/sim/ownership/io.ts';
import { Prng } from '../../../src/base/index.ts';
import type { VolumeRecord } from '../../../src/registry/index.ts';
import { type Device, IO_READ, IO_ZERO } from '../../../src/volume/index.ts';
import { attach, cluster, handOver, ownedByA, volumeId } from '../ownership-support.ts';

const SUB_BLOCK_BYTES = BLOCK_BYTES / 64;
const owner = () => cluster.node(cluster.record('v').owner!.node).volumes;
const snapshot = (name: string) => cluster.until(owner().snapshot(volumeId(), name));
const resize = (sizeBytes: number) =>
  cluster.until(owner().resize(volumeId(), { sizeBytes, shrink: true, force: true }));

type Range = [start: number, end: number];

function addRange(ranges: Range[], start: number, length: number): void {
  const last = ranges.at(-1);
  if (last?.[1] === start) last[1] += length;
  else ranges.push([start, start + length]);
}

async function dirtyRanges(device: Device, { root }: VolumeRecord, stepBytes = device.sizeBytes, maxExtents = 100) {
  const ranges: Range[] = [];
  for (let at = 0; at < device.sizeBytes; ) {
    const extents = await cluster.until(device.extents(at, stepBytes, maxExtents, root));
    expect(extents.length).toBeLessThanOrEqual(maxExtents);
    for (const { lengthBytes, allocated } of extents) {
      if (allocated) addRange(ranges, at, lengthBytes);
      at += lengthBytes;
    }
  }
  return ranges;
}

async function contentOf(device: Device): Promise<Buffer> {
  const data = Buffer.alloc(device.sizeBytes);
  await cluster.until(submit(device, IO_READ, 0, data));
  return data;
}

test('reports exactly the journaled writes and trims of a sparse volume, also during a handover', async () => {
  await ownedByA();
  const [local, remote] = [await attach('a'), await attach('b')];
  for (const block of [0, 1, 2]) await cluster.until(write(local, block * BLOCK_BYTES, 1, BLOCK_BYTES));
  const base = await snapshot('base');
  expect(await dirtyRanges(remote, base)).toEqual([]);
  await resize(2 ** 40);
  await cluster.until(write(local, 40 * SUB_BLOCK_BYTES + 1, 2, 1));
  await cluster.until(submit(local, IO_ZERO, 2 * BLOCK_BYTES, new Uint8Array(BLOCK_BYTES)));
  await cluster.until(write(local, 2 ** 39, 3));
  const expected = [
    [40 * SUB_BLOCK_BYTES, 41 * SUB_BLOCK_BYTES],
    [2 * BLOCK_BYTES, 3 * BLOCK_BYTES],
    [2 ** 39, 2 ** 39 + BLOCK_BYTES],
  ];
  for (const device of [local, remote]) expect(await dirtyRanges(device, base)).toEqual(expected);
  const moved = handOver('a', 'c');
  expect(await dirtyRanges(remote, base, 2 ** 37, 1)).toEqual(expected);
  await cluster.until(moved);
});

test.each([1, 2, 3, 4])('the dirty ranges turn every snapshot into the volume (seed %i)', async (seed) => {
  const prng = new Prng(seed);
  await ownedByA();
  const [local, remote] = [await attach('a'), await attach('b')];
  const bases: [VolumeRecord, Buffer][] = [];
  for (let round = 0; round < 6; round++) {
    bases.push([await snapshot(`s${round}`), await contentOf(local)]);
    for (let step = 0; step < 6; step++) {
      const offset = prng.below(local.sizeBytes);
      const length = 1 + prng.below(Math.min(local.sizeBytes - offset, prng.chance(0.5) ? 3000 : 3 * BLOCK_BYTES));
      if (prng.chance(0.2)) await resize(512 * (300 + prng.below(700)));
      else await cluster.until(write(local, offset, prng.chance(0.3) ? 0 : 1 + prng.below(255), length));
    }
    const content = await contentOf(local);
    for (const [base, baseContent] of bases) {
      const copy = Buffer.concat([baseContent], content.length);
      const ranges = await dirtyRanges(prng.chance(0.5) ? local : remote, base, 100_001, 1 + prng.below(4));
      for (const [start, end] of ranges) content.copy(copy, start, start, end);
      expect(copy.equals(content), `${base.name} in round ${round}`).toBe(true);
    }
  }
  const [middle] = bases[3]!;
  const device = await cluster.until(cluster.node('c').volumes.attach(middle.name));
  for (const [base] of bases.slice(1)) {
    const { extents } = await cluster.until(owner().diff({ ...middle, from: base.root, to: middle.root, start: 0 }));
    const expected: Range[] = [];
    for (const { offset, length } of extents) addRange(expected, offset, length);
    expect(await dirtyRanges(device, base)).toEqual(expected);
  }
  expect(cluster.internalErrors).toEqual([]);
});
