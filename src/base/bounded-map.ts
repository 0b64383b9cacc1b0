/**
 * A map that evicts its oldest entries beyond a capacity. It is for values that can be computed or read again: state
 * whose loss would be unsafe must refuse new entries instead.
 */
export class BoundedMap<Key, Value extends NonNullable<unknown>> {
  private readonly capacity: number;
  private readonly weigh: (value: Value) => number;
  /** Oldest first. */
  private readonly entries = new Map<Key, Value>();
  private totalWeight = 0;
  /**
   * Consecutive evictions share an iterator, because a new one would skip all deleted slots again. Any other removal
   * discards it: an iterator that does not advance retains every table that V8 has replaced since.
   */
  private oldest: MapIterator<[Key, Value]> | null = null;

  /** `capacity` limits the sum of the weights. The weight of a value must not change. */
  constructor(capacity: number, weigh: (value: Value) => number = () => 1) {
    this.capacity = capacity;
    this.weigh = weigh;
  }

  get size(): number {
    return this.entries.size;
  }

  get weight(): number {
    return this.totalWeight;
  }

  has(key: Key): boolean {
    return this.entries.has(key);
  }

  /** Does not affect the order of eviction. */
  get(key: Key): Value | undefined {
    return this.entries.get(key);
  }

  /** Like `get`, but makes the entry the newest, so that the least recently used one is evicted first. */
  touch(key: Key): Value | undefined {
    const value = this.entries.get(key);
    if (value === undefined) return undefined;
    this.oldest = null;
    this.entries.delete(key);
    this.entries.set(key, value);
    return value;
  }

  /** Stores the value as the newest entry, and returns it. */
  set(key: Key, value: Value): Value {
    this.delete(key);
    this.entries.set(key, value);
    this.totalWeight += this.weigh(value);
    while (this.totalWeight > this.capacity) {
      this.oldest ??= this.entries.entries();
      const [evictedKey, evicted] = this.oldest.next().value!;
      this.entries.delete(evictedKey);
      this.totalWeight -= this.weigh(evicted);
    }
    return value;
  }

  delete(key: Key): void {
    const value = this.entries.get(key);
    if (value === undefined) return;
    this.oldest = null;
    this.entries.delete(key);
    this.totalWeight -= this.weigh(value);
  }

  clear(): void {
    this.oldest = null;
    this.entries.clear();
    this.totalWeight = 0;
  }

  /** Oldest first. */
  values(): MapIterator<Value> {
    return this.entries.values();
  }
}
