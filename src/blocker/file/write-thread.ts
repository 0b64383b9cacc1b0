/**
 * Small writes through the read helper's thread (ADR 21). Any write can wait for the file system's journal, so none may
 * run on the event loop. Unlike libuv's thread pool, the thread takes all writes of an event at once, on the same core.
 */
import { assert } from '../../base/index.ts';
import type { ReadHelper } from './reads/read-helper.ts';

/** @public */
export const WRITE_SLOTS = 1024;

export class WriteThread {
  /** 0 if the thread runs, otherwise the negative errno. */
  readonly status: number;
  private readonly helper: ReadHelper;
  private readonly results = new Int32Array(2 * WRITE_SLOTS);
  /** The writes in flight, by slot. This keeps their buffers alive while the thread may read them. */
  private readonly buffers = new Array<Uint8Array | null>(WRITE_SLOTS).fill(null);
  private readonly callbacks = new Array<((isWritten: boolean) => void) | null>(WRITE_SLOTS).fill(null);
  private readonly freeSlots = Array.from({ length: WRITE_SLOTS }, (_, slot) => slot);
  private isSubmitScheduled = false;

  /** A process can have only one, on its main thread. */
  constructor(helper: ReadHelper) {
    this.helper = helper;
    this.status = helper.openWriter(this.results, (count) => this.complete(count));
  }

  /** Returns false if the queue is full. Otherwise `done` later receives false for a failed or short write. */
  tryWrite(fd: number, data: Uint8Array, position: number, done: (isWritten: boolean) => void): boolean {
    const slot = this.freeSlots.at(-1);
    if (slot === undefined || this.helper.queueWrite(fd, data, 0, data.byteLength, position, slot) < 0) return false;
    this.freeSlots.pop();
    this.buffers[slot] = data;
    this.callbacks[slot] = done;
    if (!this.isSubmitScheduled) process.nextTick(this.submit);
    this.isSubmitScheduled = true;
    return true;
  }

  private readonly submit = (): void => {
    this.isSubmitScheduled = false;
    this.complete(this.helper.submitWrites());
  };

  private complete(count: number): void {
    for (let at = 0; at < 2 * count; at += 2) {
      const slot = this.results[at]!;
      const data = this.buffers[slot];
      const done = this.callbacks[slot];
      assert(data != null && done != null, 'the thread completes each write once');
      this.buffers[slot] = this.callbacks[slot] = null;
      this.freeSlots.push(slot);
      done(this.results[at + 1] === data.byteLength);
    }
  }
}
