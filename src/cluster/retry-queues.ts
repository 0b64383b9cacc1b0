/**
 * Orders the retries of the commands that have lost a race for a volume. If N commands retried at once, one would win
 * each round, and they would need N * N / 2 attempts. The admin API's limit on requests bounds the queues.
 */
import { type Clock, pause, SerialQueue, type VolumeId } from '../base/index.ts';

/** A command that waits for a stalled node delays the next one only this long. */
const MAX_TURN_MS = 2000;

export class RetryQueues {
  private readonly clock: Clock;
  private readonly queues = new Map<VolumeId, SerialQueue>();

  constructor(clock: Clock) {
    this.clock = clock;
  }

  /** Resolves to the function that ends the turn. */
  waitForTurn(id: VolumeId): Promise<() => void> {
    const queue = this.queues.get(id) ?? new SerialQueue();
    this.queues.set(id, queue);
    return new Promise((begin) => {
      const turn = new AbortController();
      void queue.run(async () => {
        begin(() => turn.abort());
        await pause(this.clock, MAX_TURN_MS, turn.signal);
        if (queue.end === end) this.queues.delete(id);
      });
      const { end } = queue;
    });
  }
}
