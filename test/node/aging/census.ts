/** Counts what an object graph holds. Variables of closures and `#private` fields are invisible to it. */

/**
 * Returns the instances of each class, and the items of the collections in each field, as `Class.field`. It does not
 * enter the objects that `isExempt` selects.
 */
export function takeCensus(roots: readonly object[], isExempt: (value: object) => boolean): Map<string, number> {
  const counts = new Map<string, number>();
  const add = (name: string, amount: number) => counts.set(name, (counts.get(name) ?? 0) + amount);
  // The loop below also visits the entries that it adds.
  const fields = new Map(roots.map((root) => [root, 'root']));
  const reach = (value: unknown, field: string) => {
    if (typeof value !== 'object' || value === null || ArrayBuffer.isView(value)) return;
    if (!fields.has(value) && !isExempt(value)) fields.set(value, field);
  };
  for (const [value, field] of fields) {
    if (value instanceof Map || value instanceof Set || Array.isArray(value)) {
      for (const entry of value.entries()) {
        add(field, 1);
        for (const item of entry) reach(item, field);
      }
      continue;
    }
    const type = Object.getPrototypeOf(value)?.constructor.name ?? 'Object';
    const keys = Reflect.ownKeys(value);
    if (type === 'Object') add(field, keys.length);
    else add(type, 1);
    for (const key of keys)
      reach(Object.getOwnPropertyDescriptor(value, key)!.value, type === 'Object' ? field : `${type}.${String(key)}`);
  }
  return counts;
}
