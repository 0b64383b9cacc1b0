/**
 * Work on one thing, one piece after the other: a call that comes while the same one is still under way then finds it
 * done.
 */
import { status } from '@grpc/grpc-js';
import { OneAtATime } from '../../base/index.ts';
import { Refusal } from './refusal.ts';

/** Callers give up after a while and ask again; what has hung for this many would hang for the next one too. */
const MAX_WAITING = 8;

export class InOrder {
  private readonly last = new Map<string, { waiting: number; readonly line: OneAtATime }>();

  async run<Result>(key: string, work: () => Promise<Result>): Promise<Result> {
    const turn = this.last.get(key) ?? { waiting: 0, line: new OneAtATime() };
    if (turn.waiting >= MAX_WAITING)
      throw new Refusal(status.ABORTED, `${MAX_WAITING} calls for ${key} wait for the end of another`);
    turn.waiting++;
    this.last.set(key, turn);
    try {
      return await turn.line.run(work);
    } finally {
      turn.waiting--;
      if (turn.waiting === 0) this.last.delete(key);
    }
  }
}
