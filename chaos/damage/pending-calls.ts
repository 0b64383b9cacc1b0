/** Counts the in-flight calls to a real store, so that simulated time can pause until they have completed. */
import type { NodeStore, StoreWaiter } from '../../src/blocker/index.ts';

/** Results of store calls that have calls of their own. */
const HANDLES = new Set<PropertyKey>(['object', 'immutableObject', 'list', 'listLogs', Symbol.asyncIterator]);

export class PendingCalls {
  private count = 0;
  private readonly waiting: (() => void)[] = [];

  get isIdle(): boolean {
    return this.count === 0;
  }

  idle(): Promise<void> {
    return this.isIdle ? Promise.resolve() : new Promise((resolve) => this.waiting.push(resolve));
  }

  watch(store: NodeStore): NodeStore {
    const takeOver: NodeStore['takeOver'] = async (...parameters) => {
      const takeover = await store.takeOver(...parameters);
      const { slots } = takeover.store;
      return { ...takeover, store: this.counted(takeover.store, slots ? { slots: this.counted(slots) } : {}) };
    };
    return this.counted(store, {
      takeOver,
      backups: this.counted(store.backups),
      ...(store.uploads && { uploads: this.counted(store.uploads) }),
    });
  }

  private counted<Target extends object>(target: Target, replaced: Partial<Target> = {}): Target {
    return new Proxy(target, {
      get: (_, key) => {
        const value: unknown = Reflect.get(Object.hasOwn(replaced, key) ? replaced : target, key);
        if (typeof value !== 'function') return value;
        return (...parameters: unknown[]) => {
          const result = this.call((given) => value.apply(target, given), parameters);
          return HANDLES.has(key) ? this.counted(result as object) : result;
        };
      },
    });
  }

  /** A call ends when it returns, when its promise settles, or when it calls its waiter. */
  private call(method: (parameters: unknown[]) => unknown, parameters: unknown[]): unknown {
    const waiter = parameters.find(
      (each): each is StoreWaiter => typeof (each as StoreWaiter | undefined)?.storeDone === 'function',
    );
    const counting: StoreWaiter = {
      storeDone: (error) => {
        this.end();
        waiter?.storeDone(error);
      },
    };
    const result = method(parameters.map((each) => (waiter !== undefined && each === waiter ? counting : each)));
    if (result instanceof Promise) result.then(this.end, this.end);
    if (result instanceof Promise || (waiter !== undefined && result === false)) this.count++;
    return result;
  }

  private readonly end = (): void => {
    if (--this.count === 0) for (const resolve of this.waiting.splice(0)) resolve();
  };
}
