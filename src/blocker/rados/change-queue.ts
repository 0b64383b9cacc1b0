/**
 * Orders the changes of one block object, and joins the writes that wait into one operation.
 *
 * The epoch guard makes every change a read-modify-write, which the OSD runs one at a time per object, each up to its
 * commit. Small writes therefore wait here instead, and then share one guard and one commit. None completes before the
 * OSD has acknowledged the operation that carries it.
 *
 * RADOS applies the operations of one object in the order sent, but only within one librados client. All operations in
 * flight therefore use the client that the first one's size has selected.
 */

import { isOutOfSpace } from '../../base/index.ts';
import type { StoreWaiter } from '../store.ts';
import { type Extents, GUARD, WRITE } from './binding.ts';
import { STREAM_OPERATION_BYTES } from './limits.ts';
import { Runs } from './operation-shapes.ts';

/** A write of this size goes alone and does not wait, so that its transfer overlaps the previous commit. */
const LARGE_WRITE_BYTES = 1 << 20;
/** The limits of one operation. */
const MAX_JOINED_WRITES = 64;
const MAX_JOINED_BYTES = 4 << 20;

export interface Change {
  readonly steps: number;
  readonly offset: number;
  readonly length: number;
  readonly data: Uint8Array | Extents | null;
  readonly waiter: StoreWaiter;
}

export interface ChangeTarget {
  /** Starts one operation, whose result must go to `ChangeQueue.completed`. Several changes are always writes. */
  send(changes: readonly Change[], isStream: boolean): void;
  /** Called once for each change, with the result from librados. */
  changed(change: Change, result: number): void;
}

export class ChangeQueue {
  /** The queues that send at the end of this turn of the event loop. */
  private static due: ChangeQueue[] = [];

  /** True if the changes in flight use the client for streams. */
  isStream = false;
  private readonly target: ChangeTarget;
  /** The changes that have not been sent, oldest first. */
  private readonly waiting: Change[] = [];
  /** The number of changes at the head of `waiting` that must go alone. */
  private separate = 0;
  private inFlight = 0;
  /** A joined operation may have to be repeated, so no later change may follow it before its result. */
  private isJoinedInFlight = false;
  private isDue = false;

  constructor(target: ChangeTarget) {
    this.target = target;
  }

  /** True if a change has been sent and has not completed. */
  get isBusy(): boolean {
    return this.inFlight > 0;
  }

  add(change: Change): void {
    this.waiting.push(change);
    if (this.waiting.length === 1 && !isJoinable(change)) this.send();
    else if (this.inFlight === 0) this.sendAfterTurn();
  }

  completed(changes: readonly Change[], result: number): void {
    this.inFlight--;
    if (changes.length > 1) this.isJoinedInFlight = false;
    if (changes.length > 1 && isOutOfSpace(result)) {
      // The operation had no effect, and a full pool still accepts those of its writes that need no space.
      this.waiting.unshift(...changes);
      this.separate = changes.length;
    } else {
      for (const change of changes) this.target.changed(change, result);
    }
    if (this.waiting.length > 0) this.sendAfterTurn();
  }

  /** The event loop does not block before an immediate, so a single write loses no time. */
  private sendAfterTurn(): void {
    if (this.isDue) return;
    this.isDue = true;
    if (ChangeQueue.due.push(this) === 1) setImmediate(ChangeQueue.sendDue);
  }

  private static sendDue(): void {
    const { due } = ChangeQueue;
    ChangeQueue.due = [];
    for (const queue of due) {
      queue.isDue = false;
      queue.send();
    }
  }

  private send(): void {
    while (this.waiting.length > 0 && !this.isJoinedInFlight) {
      const joinable = this.separate > 0 ? 0 : this.countJoinable();
      if (joinable > 0 && this.inFlight > 0) return;
      if (this.separate > 0) this.separate--;
      const changes = this.waiting.splice(0, Math.max(1, joinable));
      if (this.inFlight === 0) this.isStream = dataBytesOf(changes) >= STREAM_OPERATION_BYTES;
      this.inFlight++;
      this.isJoinedInFlight = joinable > 1;
      this.target.send(changes, this.isStream);
    }
  }

  /** Returns the number of small writes at the head that fit into one operation. */
  private countJoinable(): number {
    const runs = new Runs();
    let count = 0;
    let bytes = 0;
    for (const change of this.waiting) {
      bytes += change.length;
      if (!isJoinable(change) || count === MAX_JOINED_WRITES || bytes > MAX_JOINED_BYTES) break;
      if (!runs.tryAdd(change.offset, change.length)) break;
      count++;
    }
    return count;
  }
}

function dataBytesOf(changes: readonly Change[]): number {
  let bytes = 0;
  for (const { data, length } of changes) if (data !== null) bytes += length;
  return bytes;
}

/** An empty write adds no extent, so it is not joined. */
function isJoinable({ steps, length }: Change): boolean {
  return steps === (GUARD | WRITE) && length > 0 && length < LARGE_WRITE_BYTES;
}
