/**
 * Asynchronous reads through the read helper's io_uring. One thread submits all reads of an event with one system call.
 * A read that does not fit into the ring, or that fails there, goes to libuv's thread pool, which also produces the
 * error.
 */
import { assert } from '../../../base/index.ts';
import type { Reader } from '../system/transfer.ts';
import type { ReadHelper } from './read-helper.ts';

/** @public */
export const RING_SLOTS = 128;

type ReadArguments = Parameters<Reader['read']>;

export class ReadRing {
  /** 0 if the ring is open, otherwise the negative errno. */
  readonly status: number;
  private readonly helper: ReadHelper;
  private readonly pool: Reader;
  private readonly results = new Int32Array(2 * RING_SLOTS);
  /** The reads in flight, by slot. This keeps their buffers alive while the kernel may write to them. */
  private readonly reads = new Array<ReadArguments | null>(RING_SLOTS).fill(null);
  private readonly freeSlots = Array.from({ length: RING_SLOTS }, (_, slot) => slot);
  private isSubmitScheduled = false;

  constructor(helper: ReadHelper, pool: Reader) {
    this.helper = helper;
    this.pool = pool;
    this.status = helper.openRing(this.results, (count) => this.complete(count));
  }

  read(...read: ReadArguments): void {
    const slot = this.freeSlots.at(-1);
    if (slot === undefined || this.helper.queueRead(read[0], read[1], read[2], read[3], read[4], slot) < 0) {
      this.pool.read(...read);
      return;
    }
    this.freeSlots.pop();
    this.reads[slot] = read;
    if (this.isSubmitScheduled) return;
    this.isSubmitScheduled = true;
    process.nextTick(this.submit);
  }

  private readonly submit = (): void => {
    this.isSubmitScheduled = false;
    this.complete(this.helper.submitReads());
  };

  private complete(count: number): void {
    for (let at = 0; at < 2 * count; at += 2) {
      const slot = this.results[at]!;
      const result = this.results[at + 1]!;
      const read = this.reads[slot];
      assert(read !== null && read !== undefined, 'the ring completes each read once');
      this.reads[slot] = null;
      this.freeSlots.push(slot);
      if (result < 0) this.pool.read(...read);
      else read[5](null, result);
    }
  }
}
