/** Garbage collection validates a log as its next owner would, and removes nothing while one is damaged. */
import { expect, it } from 'vitest';
import type { Epoch, VolumeId } from '../../../src/base/index.ts';
import type { VolumeLog } from '../../../src/blocker/index.ts';
import { parseSegment } from '../../../src/mapper/core/segment.ts';
import { CollectionStory } from '../collection/story.ts';

/** An open volume with three unflushed records in its journal, and one object that is garbage. */
async function openDisk(): Promise<{ story: CollectionStory; disk: VolumeId }> {
  const story = new CollectionStory();
  const gone = story.create('gone');
  await story.open(gone);
  await story.write(gone, 9);
  await story.release(gone);
  story.remove(gone);
  const disk = story.create('disk');
  await story.open(disk);
  await story.write(disk, 1, 2, 3);
  return { story, disk };
}

/** Makes the store show the logs of `disk` changed, for `reads` reads. */
function distort(
  story: CollectionStory,
  disk: VolumeId,
  change: (log: VolumeLog) => VolumeLog,
  reads = Number.POSITIVE_INFINITY,
): () => void {
  const readLog = story.store.readLog.bind(story.store);
  let left = reads;
  story.store.readLog = async (id) => {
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

/** Where the last frame of the journal begins. Damage from there on cannot be told from a torn write. */
async function lastFrameOf(story: CollectionStory, disk: VolumeId): Promise<number> {
  const { segments } = (await story.store.readLog(disk))!;
  expect(segments).toHaveLength(1);
  return parseSegment(segments[0]!.bytes, disk, segments[0]!.number).frames.at(-1)!.start;
}

it('a flipped bit in any byte before the last frame stops the cycle until the journal is restored', async () => {
  const { story, disk } = await openDisk();
  const before = await story.stored();
  const end = await lastFrameOf(story, disk);
  for (let at = 0; at < end; at++) {
    const restore = distort(story, disk, flipJournal(at));
    await expect(story.collect(), `byte ${at}`).rejects.toMatchObject({
      code: 'corrupt',
      message: expect.stringContaining("volume 'disk'"),
    });
    restore();
  }
  expect(await story.stored()).toEqual(before);
  await story.collect();
  expect(await story.stored()).toEqual(['2/1', '2/2', '2/3']);
});

it('a log that looks damaged for a moment, as during an append, is read again', async () => {
  const { story, disk } = await openDisk();
  distort(story, disk, flipJournal((await lastFrameOf(story, disk)) - 1), 2);
  await story.collect();
  expect(await story.stored()).toEqual(['2/1', '2/2', '2/3']);
});

it.each([
  ['a power failure', 'next boot', {}],
  ['a remount', 'boot', { isCacheLost: true }],
  ['a failure of the disk', 'boot', { lost: { epoch: 1 as Epoch } }],
])('a gap among unflushed records is no damage after %s', async (_event, bootId, fields) => {
  const { story, disk } = await openDisk();
  const flip = flipJournal((await lastFrameOf(story, disk)) - 1);
  distort(story, disk, (log) => ({ ...flip(log), ...fields }));
  await story.collect({ bootId });
  expect(await story.stored()).toEqual(['2/1', '2/2', '2/3']);
});

it('the damaged log of a closed volume is not cached, so the cycle after its repair succeeds', async () => {
  const { story, disk } = await openDisk();
  await story.release(disk);
  const restore = distort(story, disk, (log) => ({ ...log, header: flipped(log.header!, 20) }));
  await expect(story.collect()).rejects.toMatchObject({ code: 'corrupt' });
  restore();
  await story.collect();
  expect(await story.stored()).toEqual(['2/1', '2/2', '2/3']);
});
