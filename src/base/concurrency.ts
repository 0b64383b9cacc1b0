/** Helpers that serialize, coalesce or bound concurrent work. */

/** A serial queue: each task starts when the previous one has settled. */
export class SerialQueue {
  /** Resolves when all tasks queued so far have settled. Never rejects. */
  end: Promise<unknown> = Promise.resolve();

  run<Result>(work: () => Promise<Result>): Promise<Result> {
    const result = this.end.then(work);
    // The caller receives the failure through `result`.
    this.end = result.catch(() => undefined);
    return result;
  }
}

/** Coalesces calls into shared runs. Each caller gets a run that started after its call. */
export class CoalescedRuns {
  private readonly work: () => Promise<void>;
  private running: Promise<void> | null = null;
  private next: Promise<void> | null = null;

  constructor(work: () => Promise<void>) {
    this.work = work;
  }

  /** The most recently requested run, until it has ended. */
  get inFlight(): Promise<void> | null {
    return this.next ?? this.running;
  }

  /** Starts a run, or joins the one that follows the current run. At most one is running and one is queued. */
  run(): Promise<void> {
    if (this.running === null) return this.start();
    if (this.next === null) {
      const follow = () => {
        this.next = null;
        return this.start();
      };
      this.next = this.running.then(follow, follow);
    }
    return this.next;
  }

  private start(): Promise<void> {
    const round = this.work();
    this.running = round;
    // `running` stays set while a run is queued. Otherwise a call in between would start a concurrent run and take the
    // queued one's work.
    const ended = () => {
      if (this.next === null) this.running = null;
    };
    round.then(ended, ended);
    return round;
  }
}

/**
 * Calls `work` for each item, at most `parallel` at a time. After an error it takes no more items, waits for those in
 * flight, and throws the error.
 */
export async function forEachBounded<Item>(
  items: Iterable<Item>,
  parallel: number,
  work: (item: Item) => Promise<unknown>,
): Promise<void> {
  const iterator = items[Symbol.iterator]();
  let failed: { readonly error: unknown } | null = null;
  const worker = async () => {
    while (failed === null) {
      const step = iterator.next();
      if (step.done === true) return;
      try {
        await work(step.value);
      } catch (error) {
        failed ??= { error };
      }
    }
  };
  await Promise.all(Array.from({ length: parallel }, worker));
  if (failed !== null) throw (failed as { readonly error: unknown }).error;
}

/** Like `Promise.all`, but rejects only when all operations have ended, and so have released their buffers. */
export async function settleAll(operations: readonly (Promise<unknown> | null)[]): Promise<void> {
  for (const result of await Promise.allSettled(operations)) if (result.status === 'rejected') throw result.reason;
}

/** Yields consecutive slices of at most `size` items. */
export function* batchesOf<Item>(items: readonly Item[], size: number): Iterable<Item[]> {
  for (let at = 0; at < items.length; at += size) yield items.slice(at, at + size);
}

/** Removes and yields each item once, even with several consumers. Items that were not taken stay in the array. */
export function* takeAll<Item>(items: Item[]): Iterable<Item> {
  for (let item = items.shift(); item !== undefined; item = items.shift()) yield item;
}

export async function collect<Item>(items: AsyncIterable<Item>): Promise<Item[]> {
  const all: Item[] = [];
  for await (const item of items) all.push(item);
  return all;
}
