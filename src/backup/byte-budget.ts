/** Limits the concurrent reads of an operation by their number and their memory. Tasks start in order. */
import { Semaphore } from '../base/index.ts';

export class ByteBudget {
  private readonly semaphore: Semaphore;
  private failure: { readonly error: unknown } | null = null;

  constructor(maxBytes: number, maxTasks: number) {
    this.semaphore = new Semaphore(maxTasks, maxBytes);
  }

  /** A task that exceeds the whole budget runs alone. After a failure, the waiting tasks fail without starting. */
  run<Result>(bytes: number, task: () => Promise<Result>): Promise<Result> {
    return this.semaphore.run(() => this.runUnlessFailed(task), { weight: bytes });
  }

  private async runUnlessFailed<Result>(task: () => Promise<Result>): Promise<Result> {
    if (this.failure !== null) throw this.failure.error;
    try {
      return await task();
    } catch (error) {
      this.failure ??= { error };
      throw error;
    }
  }
}
