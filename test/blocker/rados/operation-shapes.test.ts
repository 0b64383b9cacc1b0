/** What the driver passes to librados. `e2e/rados/ceph-20` has the pool that loses data with other shapes. */
import { expect, it, vi } from 'vitest';
import { Prng, silentLog } from '../../../src/base/index.ts';
import {
  BLOCK,
  CUT,
  type Extents,
  GUARD,
  REMOVE,
  WRITE,
  WRITE_FULL,
  ZERO,
} from '../../../src/blocker/rados/binding.ts';
import { RadosClasses } from '../../../src/blocker/rados/classes.ts';
import { RadosClient } from '../../../src/blocker/rados/client.ts';
import { restoreBlock, writeBlock } from '../../../src/blocker/rados/objects.ts';
import { RadosVolumeStore } from '../../../src/blocker/rados/volume-store.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import { done, epochOf, expectBytes, generationOf, pattern, volumeId } from '../../contract/store-support.ts';

const PAGE = 4096;
const SIZE = 8 * PAGE;
const EIO = -5;

const binding = vi.hoisted(() => ({}));
vi.mock('../../../src/blocker/rados/binding.ts', async (original) => ({
  ...(await original<object>()),
  loadBinding: () => binding,
}));

function writesOf(offset: number, data: Uint8Array | Extents | null): [offset: number, bytes: Uint8Array][] {
  if (data === null || data instanceof Uint8Array) return data === null ? [] : [[offset, data]];
  return Array.from({ length: data.length / 2 }, (_, at) => [data[2 * at] as number, data[2 * at + 1] as Uint8Array]);
}

/** All operations go to one object. Each must change it in one way, and write no page twice. */
async function connect() {
  const ceph = { content: new Uint8Array(SIZE), steps: [] as number[], results: [] as number[] };
  let complete: (slot: number, result?: number) => void;
  const mutate = (...args: [null, number, ...unknown[]]) => {
    const [steps, , offset, length, data] = args.slice(5) as [number, number, number, number, Extents | null];
    const ways = [CUT, WRITE, WRITE_FULL, ZERO, REMOVE].filter((step) => steps & step);
    expect(ways.length).toBeLessThan(2);
    ceph.steps.push(...ways);
    if (steps & (CUT | WRITE_FULL)) ceph.content.fill(0, offset);
    if (steps & ZERO) ceph.content.fill(0, offset, offset + length);
    const pages: number[] = [];
    for (const [start, bytes] of steps & (WRITE | WRITE_FULL) ? writesOf(offset, data) : []) {
      for (let page = Math.floor(start / PAGE); page * PAGE < start + bytes.byteLength; page++) pages.push(page);
      ceph.content.set(bytes, start);
    }
    expect(pages).toEqual([...new Set(pages)]);
    complete(args[1], ceph.results.shift());
  };
  const open = (results: Int32Array, completed: (count: number) => void) => {
    complete = (slot, result = 0) =>
      setImmediate(() => {
        results.set([slot, result]);
        completed(1);
      });
  };
  const succeed = (_: null, slot: number) => complete(slot);
  Object.assign(binding, { open, mutate, connect: succeed, openPool: succeed, takeText: () => '' });
  const client = await RadosClient.connect({} as never, systemClock, silentLog);
  const log = { epoch: null, header: null, listed: [1], segments: [{ number: 1, bytes: new Uint8Array(100) }] };
  const { placement } = new RadosClasses(client, { hasClasses: false } as never, {} as never);
  const objects = { placement, classOf: () => 'default', cache: null };
  const volume = new RadosVolumeStore(client, volumeId(1), epochOf(1), log, objects, () => undefined);
  const object = volume.object(generationOf(1), 0);
  const write = (offset: number, bytes: Uint8Array) => done((waiter) => object.write(offset, bytes, waiter));
  return { ceph, client, volume, object, write };
}

it('applies concurrent changes in their order, wherever they are', async () => {
  const { ceph, object, write } = await connect();
  const prng = new Prng(1);
  const expected = new Uint8Array(SIZE);
  for (let round = 0; round < 300; round++) {
    const unit = [1, 512, PAGE][round % 3]!;
    const changes = Array.from({ length: 1 + prng.below(12) }, () => {
      const [offset, length] = [unit * prng.below(SIZE / 2 / unit), unit * (1 + prng.below((PAGE / unit) * 1.5))];
      const bytes = prng.chance(0.1) ? null : pattern(prng.below(255), length);
      expected.set(bytes ?? new Uint8Array(length), offset);
      return bytes === null ? done((waiter) => object.zero(offset, length, waiter)) : write(offset, bytes);
    });
    await Promise.all(changes);
    expectBytes(ceph.content, expected);
  }
});

it.each([
  ['in other pages', [0, 2 * PAGE, PAGE + 1024, 5 * PAGE], 1],
  ['that adjoin or overlap, in any order', [1024, 512, 1536, 256, 3 * PAGE, 2048], 1],
  ['that adjoin, on both sides of a page boundary', [PAGE - 768, PAGE + 256, PAGE - 256], 1],
  ['with a gap in one page', [0, 1024, PAGE, 2048], 3],
])('sends writes %s in few operations', async (_, offsets, operations) => {
  const { ceph, write } = await connect();
  await Promise.all(offsets.map((offset) => write(offset, pattern(offset, 512))));
  expect(ceph.steps).toHaveLength(operations);
});

it('creates ranges that share a page in one operation, with zeros between them', async () => {
  const { ceph, object } = await connect();
  const ranges = [0, 3584, PAGE + 1024, 5 * PAGE].map((offset) => ({ offset, bytes: pattern(offset, 1024) }));
  await done((waiter) => object.createRanges(ranges, waiter));
  const expected = new Uint8Array(SIZE);
  for (const { offset, bytes } of ranges) expected.set(bytes, offset);
  expectBytes(ceph.content, expected);
  expect(ceph.steps).toEqual([WRITE]);
});

it('writes and restores a block with holes', async () => {
  const { ceph, client, object } = await connect();
  const block = pattern(1, SIZE).fill(0, PAGE - 100, 3 * PAGE + 100);
  await writeBlock(client, BLOCK, object, pattern(2, SIZE));
  await restoreBlock(client, BLOCK, object, block);
  expectBytes(ceph.content, block);
});

it('truncates a journal in an operation of its own, and only after a torn or failed append', async () => {
  const { ceph, volume } = await connect();
  const append = (segment: number, position: number) =>
    done((waiter) => volume.appendJournal(segment, position, pattern(1, 10), waiter)).then(
      () => ceph.steps.splice(0),
      () => 'failed',
    );
  expect([await append(1, 100), await append(1, 110)]).toEqual([[WRITE], [WRITE]]);
  expect([await append(1, 50), await append(2, 0)]).toEqual([[CUT, WRITE], [WRITE]]);
  ceph.results.push(EIO);
  expect([await append(2, 10), await append(2, 10)]).toEqual(['failed', [WRITE, CUT, WRITE]]);
});

it.each([
  ['change data in only one way', CUT | WRITE, null],
  ['share no page', WRITE, [0, pattern(1, 512), 1024, pattern(1, 512)]],
])('asserts that operations %s', async (rule, steps, extents) => {
  const { client } = await connect();
  const sent = client.run((operation) => Object.assign(operation, { steps: GUARD | steps, extents }));
  await expect(sent).rejects.toThrow(rule.slice(-13));
});
