/**
 * Limits the volume commands that a node runs at once. A burst waits here, where no timeout runs, instead of slowing
 * down heartbeats and the steps of commands that have started.
 */
import { ArchipelagoError, type Clock, type Timer } from '../../base/index.ts';

export const COMMAND_LIMITS = {
  slots: 32,
  /** If no command of an operation ends for this long, they give up their slots: a node may have stalled. */
  slotMs: 2000,
  queued: 4096,
};

interface OperationQueue {
  usedSlots: number;
  /** Counts the commands that have ended while they had a slot. */
  completed: number;
  /** The functions that start the waiting commands, oldest first. */
  readonly waiting: Set<() => void>;
}

/** Returns true for the routes of volume commands. The others must respond during a burst, or stay open for long. */
export function isVolumeCommand(path: string): boolean {
  return /^\/v1\/(volumes|snapshots|snapshot-groups|trash)(\/|$)/.test(path);
}

export class CommandQueue {
  private readonly clock: Clock;
  private readonly operations = new Map<string, OperationQueue>();
  private usedSlots = 0;
  private queued = 0;

  constructor(clock: Clock) {
    this.clock = clock;
  }

  /** Waits for a slot, which `ended` frees. Rejects with `unavailable` if that aborts first, or the queue is full. */
  acquire(operation: string, ended: AbortSignal): Promise<void> {
    const queue = this.operations.get(operation) ?? { usedSlots: 0, completed: 0, waiting: new Set() };
    this.operations.set(operation, queue);
    return new Promise((resolve, reject) => {
      if (ended.aborted) throw disconnected();
      if (this.queued >= COMMAND_LIMITS.queued && queue.usedSlots > 0)
        throw new ArchipelagoError('unavailable', `this node has already queued ${this.queued} volume commands`, {
          hint: 'send fewer commands at once, and try again',
        });
      const dequeue = () => {
        ended.removeEventListener('abort', leave);
        queue.waiting.delete(start);
        this.queued--;
      };
      const leave = () => {
        dequeue();
        reject(disconnected());
      };
      const start = () => {
        dequeue();
        this.occupy(queue, ended);
        resolve();
      };
      ended.addEventListener('abort', leave);
      queue.waiting.add(start);
      this.queued++;
      this.startNext();
    });
  }

  private occupy(queue: OperationQueue, ended: AbortSignal): void {
    const release = () => {
      timer.cancel();
      ended.removeEventListener('abort', complete);
      queue.usedSlots--;
      this.usedSlots--;
      this.startNext();
    };
    const complete = () => {
      queue.completed++;
      release();
    };
    // On an overloaded host, each freed slot would slow down all running commands further.
    const watch = (completedBefore: number): Timer =>
      this.clock.setTimer(COMMAND_LIMITS.slotMs, () => {
        if (queue.completed === completedBefore) release();
        else timer = watch(queue.completed);
      });
    let timer = watch(queue.completed);
    ended.addEventListener('abort', complete);
    queue.usedSlots++;
    this.usedSlots++;
  }

  /** Prefers the operation with the fewest slots. One without any may exceed the limit, so that none can starve. */
  private startNext(): void {
    let next: OperationQueue | null = null;
    for (const queue of this.operations.values())
      if (queue.waiting.size > 0 && (next === null || queue.usedSlots < next.usedSlots)) next = queue;
    if (next === null || (next.usedSlots > 0 && this.usedSlots >= COMMAND_LIMITS.slots)) return;
    const [start] = next.waiting;
    start!();
  }
}

function disconnected(): ArchipelagoError {
  return new ArchipelagoError('unavailable', 'the client has disconnected');
}
