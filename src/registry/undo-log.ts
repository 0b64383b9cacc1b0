/** Takes back the changes of a command that cannot be completed. */

export class UndoLog {
  /** Null outside a command, so that loading a state records nothing. */
  private steps: (() => void)[] | null = null;

  /** If `work` throws, the steps that it has added run in reverse order. */
  atomically<Result>(work: () => Result): Result {
    const steps: (() => void)[] = [];
    this.steps = steps;
    try {
      return work();
    } catch (error) {
      this.steps = null;
      for (const step of steps.reverse()) step();
      throw error;
    } finally {
      this.steps = null;
    }
  }

  add(step: () => void): void {
    this.steps?.push(step);
  }

  /** Changes an entry of a map. Undefined deletes it. A rollback does not restore the order of the keys. */
  set<Key, Value>(map: Map<Key, Value>, key: Key, value: Value | undefined): void {
    const previous = map.get(key);
    this.add(() => this.set(map, key, previous));
    if (value === undefined) map.delete(key);
    else map.set(key, value);
  }
}
