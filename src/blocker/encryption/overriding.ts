/** Wraps an object of a large interface, of which only a few members differ. */

/**
 * The other methods run on `target`, so its calls of its own methods bypass the overrides. An optional member stays
 * absent if `target` lacks it. Unlike a `Proxy`, this costs nothing on the data path.
 */
export function overriding<Target extends object>(target: Target, overrides: Partial<Target>): Target {
  const wrapper = { ...overrides };
  for (let owner = target; owner !== Object.prototype; owner = Object.getPrototypeOf(owner)) {
    for (const [name, { value }] of Object.entries(Object.getOwnPropertyDescriptors(owner))) {
      if (name in wrapper) continue;
      const member =
        typeof value === 'function'
          ? { value: value.bind(target), writable: true }
          : { get: () => Reflect.get(target, name) };
      Object.defineProperty(wrapper, name, { ...member, configurable: true });
    }
  }
  return wrapper as Target;
}
