/** Bounds the number of concurrent tasks, and the sum of their weights. */

interface Waiter {
  readonly weight: number;
  readonly start: () => void;
}

/** Tasks start in call order, so light ones cannot starve a heavy one. The callers must bound the waiting tasks. */
export class Semaphore {
  private readonly maxTasks: number;
  private readonly maxWeight: number;
  private readonly waiters = new Set<Waiter>();
  private tasks = 0;
  private weight = 0;

  constructor(maxTasks: number, maxWeight = Number.POSITIVE_INFINITY) {
    this.maxTasks = maxTasks;
    this.maxWeight = maxWeight;
  }

  /** A task above the maximum weight runs alone. `signal` only ends the wait, with its reason. */
  async run<Result>(
    task: () => Promise<Result>,
    { weight = 0, signal }: { readonly weight?: number; readonly signal?: AbortSignal } = {},
  ): Promise<Result> {
    signal?.throwIfAborted();
    if (this.waiters.size > 0 || !this.tryAcquire(weight)) await this.wait(weight, signal);
    try {
      return await task();
    } finally {
      this.tasks--;
      this.weight -= weight;
      this.startWaiters();
    }
  }

  private tryAcquire(weight: number): boolean {
    if (this.tasks >= this.maxTasks || (this.tasks > 0 && this.weight + weight > this.maxWeight)) return false;
    this.tasks++;
    this.weight += weight;
    return true;
  }

  private wait(weight: number, signal: AbortSignal | undefined): Promise<void> {
    return new Promise((resolve, reject) => {
      const abort = () => {
        this.waiters.delete(waiter);
        reject(signal?.reason);
        this.startWaiters();
      };
      const start = () => {
        signal?.removeEventListener('abort', abort);
        resolve();
      };
      const waiter = { weight, start };
      this.waiters.add(waiter);
      signal?.addEventListener('abort', abort);
    });
  }

  private startWaiters(): void {
    for (const waiter of this.waiters) {
      if (!this.tryAcquire(waiter.weight)) return;
      this.waiters.delete(waiter);
      waiter.start();
    }
  }
}
