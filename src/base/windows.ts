/** Bounds the work in flight for each key, such as an account or a volume. A key never waits for another. */

interface Window {
  inFlight: number;
  /** The callers bound the number of their requests. */
  readonly waiting: PromiseWithResolvers<void>[];
}

export class Windows<Key> {
  private readonly size: () => number;
  /** Only keys with work in flight have an entry. */
  private readonly windows = new Map<Key, Window>();

  /** `size` may change at any time, and must be at least 1. */
  constructor(size: () => number) {
    this.size = size;
  }

  /** Starts the work of each key in call order. `work` must not wait for later work of its key. */
  async run<Result>(key: Key, work: () => Promise<Result>): Promise<Result> {
    const entered = this.enter(key);
    if (entered !== null) await entered;
    try {
      return await work();
    } finally {
      this.leave(key);
    }
  }

  /** Returns null if the caller need not wait. Unless the promise rejects, the caller must call `leave` afterwards. */
  enter(key: Key): Promise<void> | null {
    const window = this.windows.get(key);
    if (window === undefined) this.windows.set(key, { inFlight: 1, waiting: [] });
    else if (window.waiting.length === 0 && window.inFlight < this.size()) window.inFlight++;
    else {
      const waiter = Promise.withResolvers<void>();
      window.waiting.push(waiter);
      return waiter.promise;
    }
    return null;
  }

  leave(key: Key): void {
    const window = this.windows.get(key)!;
    window.inFlight--;
    for (; window.waiting.length > 0 && window.inFlight < this.size(); window.inFlight++)
      window.waiting.shift()!.resolve();
    if (window.inFlight === 0) this.windows.delete(key);
  }

  /** Fails the work of a key that has not started. */
  refuseWaiting(key: Key, error: Error): void {
    for (const { reject } of this.windows.get(key)?.waiting.splice(0) ?? []) reject(error);
  }
}
