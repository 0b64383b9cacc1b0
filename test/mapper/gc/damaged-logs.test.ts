/** Garbage collection validates a log as its next owner would, and removes nothing while one is damaged. */
import { expect, it, vi } from 'vitest';
import { GcFixture } from '../../../chaos/fixtures/gc.ts';
import type { Epoch, VolumeId } from '../../../src/base/index.ts';
import type { VolumeLog } from '../../../src/blocker/index.ts';
import { parseSegment } from '../../../src/mapper/core/segment.ts';

/** An open volume with three unflushed records in its journal, and one object that is garbage. */
async function openDisk(): Promise<{ fixture: GcFixture; disk: VolumeId }> {
  const fixture = new GcFixture();
  const gone = fixture.create('gone');
  await fixture.open(gone);
  await fixture.write(gone, 9);
  await fixture.release(gone);
  fixture.remove(gone);
  const disk = fixture.create('disk');
  await fixture.open(disk);
  await fixture.write(disk, 1, 2, 3);
  return { fixture, disk };
}

/** Makes the store return modified logs of `disk` for the next `reads` reads. */
function distort(
  fixture: GcFixture,
  disk: VolumeId,
  change: (log: VolumeLog) => VolumeLog,
  reads = Number.POSITIVE_INFINITY,
): () => void {
  const readLog = fixture.store.readLog.bind(fixture.store);
  let left = reads;
  fixture.store.readLog = async (id) => {
    const log = await readLog(id);
    return id === disk && log !== null && left-- > 0 ? change(log) : log;
  };
  return () => {
    left = 0;
  };
}

function flipped(bytes: Uint8Array, at: number): Uint8Array {
  return bytes.map((byte, place) => (place === at ? byte ^ 1 : byte));
}

const flipJournal = (at: number) => (log: VolumeLog) => ({
  ...log,
  segments: log.segments.map(({ number, bytes }) => ({ number, bytes: flipped(bytes, at) })),
});

/** The offset of the journal's last frame. Damage from there on is indistinguishable from a torn write. */
async function lastFrameOf(fixture: GcFixture, disk: VolumeId): Promise<number> {
  const { segments } = (await fixture.store.readLog(disk))!;
  expect(segments).toHaveLength(1);
  return parseSegment(segments[0]!.bytes, disk, segments[0]!.number).frames.at(-1)!.start;
}

it('a flipped bit in any byte before the last frame stops the cycle until the journal is restored', async () => {
  const { fixture, disk } = await openDisk();
  const before = await fixture.stored();
  const end = await lastFrameOf(fixture, disk);
  for (let at = 0; at < end; at++) {
    const restore = distort(fixture, disk, flipJournal(at));
    await expect(fixture.collect(), `byte ${at}`).rejects.toMatchObject({
      code: 'corrupt',
      message: expect.stringContaining("volume 'disk'"),
    });
    restore();
  }
  expect(await fixture.stored()).toEqual(before);
  await fixture.collect();
  expect(await fixture.stored()).toEqual(['2/1', '2/2', '2/3']);
});

it('a log that looks damaged for a moment, as during an append, is read again', async () => {
  const { fixture, disk } = await openDisk();
  distort(fixture, disk, flipJournal((await lastFrameOf(fixture, disk)) - 1), 2);
  await fixture.collect();
  expect(await fixture.stored()).toEqual(['2/1', '2/2', '2/3']);
});

it.each([
  ['a power failure', 'next boot', {}],
  ['a remount', 'boot', { isCacheLost: true }],
  ['a failure of the disk', 'boot', { lost: { epoch: 1 as Epoch } }],
])('a gap among unflushed records is no damage after %s', async (_event, bootId, fields) => {
  const { fixture, disk } = await openDisk();
  const flip = flipJournal((await lastFrameOf(fixture, disk)) - 1);
  distort(fixture, disk, (log) => ({ ...flip(log), ...fields }));
  await fixture.collect({ bootId });
  expect(await fixture.stored()).toEqual(['2/1', '2/2', '2/3']);
});

it('the damaged log of a closed volume is not cached, so the cycle after its repair succeeds', async () => {
  const { fixture, disk } = await openDisk();
  await fixture.release(disk);
  const restore = distort(fixture, disk, (log) => ({ ...log, header: flipped(log.header!, 20) }));
  await expect(fixture.collect()).rejects.toMatchObject({ code: 'corrupt' });
  restore();
  await fixture.collect();
  expect(await fixture.stored()).toEqual(['2/1', '2/2', '2/3']);
});

/** Below level 4: a volume with data in a closed generation, and the empty log that a refused open leaves. */
async function emptiedDisk(evidence: string): Promise<{ fixture: GcFixture; disk: VolumeId }> {
  const { fixture, disk } = await openDisk();
  const snapshot = await fixture.snapshot(disk, 'monday');
  if (evidence !== 'snapshot') fixture.remove(snapshot);
  if (evidence === 'block') await fixture.write(disk, 4);
  if (evidence === 'page') {
    await fixture.record(disk, { kind: 'absent', index: 1 });
    await fixture.map(disk).checkpoint();
  }
  await fixture.store.removeLog(disk);
  fixture.registry.startNode('a');
  const { epoch } = fixture.registry.acquire(disk, 'a').record;
  await (await fixture.store.takeOver(disk, epoch, false)).store.close();
  fixture.registry.do({ type: 'releaseUnclean', id: disk, epoch });
  return { fixture, disk };
}

it.each(['block', 'page', 'snapshot'])(
  'on RADOS, an empty log is a lost one if the volume has a %s',
  async (evidence) => {
    const { fixture } = await emptiedDisk(evidence);
    Object.assign(fixture.store, { kind: 'rados' });
    const before = await fixture.stored();
    await expect(fixture.collect()).rejects.toThrow('is missing from the store');
    expect(await fixture.stored()).toEqual(before);
  },
);

it('on other stores, the next owner decides about the empty log of a volume that has blocks', async () => {
  const { fixture, disk } = await emptiedDisk('block');
  const before = await fixture.stored();
  await expect(fixture.collect({ takeOver: () => Promise.reject(new Error('refused')) })).rejects.toThrow('refused');
  expect(await fixture.stored()).toEqual(before);
  expect(await fixture.collect({ takeOver: async () => void (await fixture.open(disk)) })).toBeGreaterThan(0);
});

it('on RADOS, a first open that is in flight causes no further listing of the pools', async () => {
  const countListings = async (emptyReads: number) => {
    const { fixture, disk } = await openDisk();
    Object.assign(fixture.store, { kind: 'rados' });
    distort(fixture, disk, (log) => ({ ...log, header: null, segments: [] }), emptyReads);
    const list = vi.spyOn(fixture.store, 'list');
    await fixture.collect();
    return list.mock.calls.length;
  };
  expect(await countListings(2)).toBe(await countListings(0));
});
