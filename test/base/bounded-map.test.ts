import { expect, it } from 'vitest';
import { BoundedMap, Prng } from '../../src/base/index.ts';

it('evicts only the oldest entry, which `touch` renews and `get` does not', () => {
  const map = new BoundedMap<string, string>(3);
  for (const key of 'abc') map.set(key, key);
  map.touch('a');
  map.get('b');
  map.set('d', 'd');
  expect([...map.values()]).toEqual(['c', 'a', 'd']);
});

it('behaves like a list under random changes, with weights from zero to beyond its capacity', () => {
  const random = new Prng(1);
  const map = new BoundedMap<number, { key: number; weight: number }>(20, ({ weight }) => weight);
  let list: { key: number; weight: number }[] = [];
  const listWeight = () => list.reduce((sum, { weight }) => sum + weight, 0);
  for (let step = 0; step < 1000; step++) {
    const key = random.below(16);
    const present = list.find((entry) => entry.key === key);
    expect(map.has(key)).toBe(present !== undefined);
    list = list.filter((entry) => entry !== present);
    if (random.chance(0.7)) list.push(map.set(key, { key, weight: random.chance(0.02) ? 21 : random.below(8) }));
    else if (random.chance(0.5)) map.delete(key);
    else if (random.chance(0.9)) {
      expect(map.touch(key)).toBe(present);
      if (present) list.push(present);
    } else {
      map.clear();
      list = [];
    }
    while (listWeight() > 20) list.shift();
    expect([map.size, map.weight, ...map.values()]).toEqual([list.length, listWeight(), ...list]);
  }
});
