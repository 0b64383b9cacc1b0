import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, onTestFinished, test, vi } from 'vitest';
import { ManualClock } from '../../chaos/sim/manual-clock.ts';
import { type ChunkRead, readAhead, SpareReads } from '../../src/base/index.ts';
import { STALLED_MS } from '../../src/base/spare-reads.ts';

const SIZE = 200;

/** Each chunk is one byte, with its offset as the value. */
class Download {
  readonly chunks: AsyncGenerator<Uint8Array>;
  readonly buffers = new Set<ArrayBufferLike>();
  failing: { step: string; offset: number } | null = null;
  inFlight = 0;
  received = 0;
  private requested = 0;

  constructor(spare?: SpareReads) {
    this.chunks = readAhead(0, SIZE, (offset) => this.plan(offset), spare);
  }

  private plan(offset: number): ChunkRead {
    const pass = (step: string) => {
      if (this.failing?.step === step && this.failing.offset === offset) throw new Error(step);
    };
    pass('plan');
    const read: ChunkRead['read'] = async (allocate) => {
      const bytes = allocate(1).fill(offset);
      this.buffers.add(bytes.buffer);
      this.requested = offset + 1;
      this.inFlight++;
      await nextTurn();
      this.inFlight--;
      pass('read');
      return bytes;
    };
    return { length: 1, read };
  }

  /** Returns the number of chunks that are prefetched afterwards. */
  async take(count: number, isSlow = false): Promise<number> {
    for (let taken = 0; taken < count; taken++) {
      const { value } = await this.chunks.next();
      if (isSlow) await nextTurn();
      expect([...value]).toEqual([this.received++]);
    }
    return this.requested - this.received;
  }
}

const spareReads = (limit: number) => new SpareReads(new ManualClock(), limit);

test.each([
  [1, undefined],
  [3, spareReads(2)],
  [7, spareReads(64)],
])('a fast consumer has %i reads in flight, and reuses their buffers', async (reads, spare) => {
  const download = new Download(spare);
  expect(await download.take(20)).toBe(reads);
  await download.take(SIZE - 20);
  expect((await download.chunks.next()).done).toBe(true);
  expect(download.buffers.size).toBe(reads + 1);
});

test('a slow consumer returns its spare reads', async () => {
  const spare = spareReads(6);
  const slow = new Download(spare);
  await slow.take(10);
  expect(await slow.take(30, true)).toBe(1);
  expect(await new Download(spare).take(10)).toBe(7);
});

test('downloads share the spare reads equally', async () => {
  const spare = spareReads(6);
  const [first, second] = [new Download(spare), new Download(spare)];
  await first.take(10);
  expect(await Promise.all([first.take(40), second.take(40)])).toEqual([4, 4]);
});

test('a stalled download loses its spare reads, and later reads their chunks again', async () => {
  const clock = new ManualClock();
  const spare = new SpareReads(clock, 6);
  const [stalled, other] = [new Download(spare), new Download(spare)];
  await stalled.take(10);
  expect(await other.take(10)).toBe(1);
  clock.advance(STALLED_MS);
  expect(await other.take(10)).toBe(7);
  expect(await stalled.take(1)).toBe(1);
  await stalled.take(SIZE - 11);
});

test.each(['plan', 'read'])('a failure to %s a chunk follows the chunks before it', async (step) => {
  const download = new Download(spareReads(6));
  download.failing = { step, offset: 20 };
  await expect(download.take(SIZE)).rejects.toThrow(step);
  expect([download.received, download.inFlight]).toEqual([20, 0]);
});

test('a download that ends early waits for its reads, and returns them', async () => {
  const spare = spareReads(6);
  const download = new Download(spare);
  await download.take(10);
  await download.chunks.return(undefined);
  expect(download.inFlight).toBe(0);
  expect(await new Download(spare).take(10)).toBe(7);
});

test('the buffers of readers that have ended are left to a scavenge', async () => {
  const gc = vi.fn();
  vi.stubGlobal('gc', gc);
  onTestFinished(() => void vi.unstubAllGlobals());
  const length = 1 << 20;
  const plan = (): ChunkRead => ({ length, read: async (allocate) => allocate(length) });
  for (let reader = 0; reader < 4; reader++) for await (const _ of readAhead(0, 20 * length, plan));
  expect(gc.mock.calls).toEqual([[{ type: 'minor' }]]);
});
