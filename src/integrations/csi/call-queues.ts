/** Serializes calls per key, so that a retry that arrives while the original is in flight finds the work done. */
import { status } from '@grpc/grpc-js';
import { SerialQueue } from '../../base/index.ts';
import { StatusError } from './errors.ts';

/** Queue limit per key. Callers time out and retry, so a call that hangs would otherwise grow the queue forever. */
const MAX_WAITING = 8;

export class CallQueues {
  private readonly last = new Map<string, { waiting: number; readonly line: SerialQueue }>();

  async run<Result>(key: string, work: () => Promise<Result>): Promise<Result> {
    const queue = this.last.get(key) ?? { waiting: 0, line: new SerialQueue() };
    if (queue.waiting >= MAX_WAITING)
      throw new StatusError(status.ABORTED, `${MAX_WAITING} calls for ${key} are already pending`);
    queue.waiting++;
    this.last.set(key, queue);
    try {
      return await queue.line.run(work);
    } finally {
      queue.waiting--;
      if (queue.waiting === 0) this.last.delete(key);
    }
  }
}
