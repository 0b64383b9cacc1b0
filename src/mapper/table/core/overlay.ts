/** Merges two sorted sequences. If both have a key, the newer one wins. */
import type { KeyChange } from './change.ts';

export function* overlay(
  older: Iterable<KeyChange>,
  newer: Iterable<KeyChange>,
  order: 'ascending' | 'descending',
): Generator<KeyChange> {
  const [olds, news] = [older[Symbol.iterator](), newer[Symbol.iterator]()];
  let [old, recent] = [olds.next(), news.next()];
  while (!old.done && !recent.done) {
    const [oldKey, newKey] = [old.value[0], recent.value[0]];
    if (oldKey === newKey) old = olds.next();
    else if (oldKey < newKey === (order === 'ascending')) {
      yield old.value;
      old = olds.next();
      continue;
    }
    yield recent.value;
    recent = news.next();
  }
  for (; !old.done; old = olds.next()) yield old.value;
  for (; !recent.done; recent = news.next()) yield recent.value;
}
