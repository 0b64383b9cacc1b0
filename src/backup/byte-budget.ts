/** Limits the concurrent reads of an operation by their number and their memory. Tasks start in order. */
import { SerialQueue } from '../base/index.ts';

export class ByteBudget {
  private readonly maxBytes: number;
  private readonly maxTasks: number;
  private readonly admissions = new SerialQueue();
  private bytes = 0;
  private tasks = 0;
  private failure: { readonly error: unknown } | null = null;
  private released = Promise.withResolvers<void>();

  constructor(maxBytes: number, maxTasks: number) {
    this.maxBytes = maxBytes;
    this.maxTasks = maxTasks;
  }

  /** A task that exceeds the whole budget runs alone. After a failure, the waiting tasks fail without starting. */
  async run<Result>(bytes: number, task: () => Promise<Result>): Promise<Result> {
    await this.admissions.run(async () => {
      while (this.tasks === this.maxTasks || (this.tasks > 0 && this.bytes + bytes > this.maxBytes)) {
        this.released = Promise.withResolvers();
        await this.released.promise;
      }
      this.tasks++;
      this.bytes += bytes;
    });
    try {
      if (this.failure !== null) throw this.failure.error;
      return await task();
    } catch (error) {
      this.failure ??= { error };
      throw error;
    } finally {
      this.tasks--;
      this.bytes -= bytes;
      this.released.resolve();
    }
  }
}
