/**
 * Orders the changes of one block object, and joins the writes that wait into one operation.
 *
 * The epoch guard makes every change a read-modify-write, which the OSD runs one at a time per object, each up to its
 * commit. Writes therefore wait here instead, and then share one guard and one commit. None completes before the OSD
 * has acknowledged the operation that carries it.
 */
import type { StoreWaiter } from '../store.ts';
import { GUARD, WRITE } from './binding.ts';
import { isOutOfSpace } from './errors.ts';

/** The limits of one operation. A larger write goes alone. */
const MAX_JOINED_WRITES = 64;
const MAX_JOINED_BYTES = 4 << 20;

export interface Change {
  readonly steps: number;
  readonly offset: number;
  readonly length: number;
  readonly data: Uint8Array | null;
  readonly waiter: StoreWaiter;
}

export interface ChangeTarget {
  /** Starts one operation, whose result must go to `ChangeQueue.completed`. Several changes are always writes. */
  send(changes: readonly Change[]): void;
  /** Called once for each change, with the result from librados. */
  changed(change: Change, result: number): void;
}

export class ChangeQueue {
  /** The queues that send at the end of this turn of the event loop. */
  private static due: ChangeQueue[] = [];

  private readonly target: ChangeTarget;
  /** The changes that have not been sent, oldest first. */
  private readonly waiting: Change[] = [];
  /** The number of changes at the head of `waiting` that must go alone. */
  private separate = 0;
  /** True while an operation is in flight or due. */
  private isBusy = false;

  constructor(target: ChangeTarget) {
    this.target = target;
  }

  add(change: Change): void {
    this.waiting.push(change);
    if (this.isBusy) return;
    if (isWrite(change)) this.sendAfterTurn();
    else this.send();
  }

  completed(changes: readonly Change[], result: number): void {
    if (changes.length > 1 && isOutOfSpace(result)) {
      // The operation had no effect, and a full pool still accepts those of its writes that need no space.
      this.waiting.unshift(...changes);
      this.separate = changes.length;
    } else {
      // The queue stays busy meanwhile, so a change that a waiter adds goes behind those that already wait.
      for (const change of changes) this.target.changed(change, result);
    }
    if (this.waiting.length > 0) this.sendAfterTurn();
    else this.isBusy = false;
  }

  /** The event loop does not block before an immediate, so a single write loses no time. */
  private sendAfterTurn(): void {
    this.isBusy = true;
    if (ChangeQueue.due.push(this) === 1) setImmediate(ChangeQueue.sendDue);
  }

  private static sendDue(): void {
    const { due } = ChangeQueue;
    ChangeQueue.due = [];
    for (const queue of due) queue.send();
  }

  private send(): void {
    this.isBusy = true;
    const count = this.separate > 0 ? 1 : this.joinable();
    if (this.separate > 0) this.separate--;
    this.target.send(this.waiting.splice(0, count));
  }

  /** Returns the number of changes at the head that fit into one operation. */
  private joinable(): number {
    let count = 0;
    let bytes = 0;
    for (const change of this.waiting) {
      bytes += change.length;
      if (!isWrite(change) || count === MAX_JOINED_WRITES || bytes > MAX_JOINED_BYTES) break;
      count++;
    }
    return Math.max(1, count);
  }
}

/** An empty write adds no extent, so it is not joined. */
function isWrite({ steps, length }: Change): boolean {
  return steps === (GUARD | WRITE) && length > 0;
}
