/** Label sets at the limit of a volume. */
import { RESERVED_LABELS } from '../../src/base/labels.ts';

export const FULL_LABELS = Object.fromEntries(Array.from({ length: 64 }, (_, index) => [`key${index}`, 'x']));

const longKeys = (prefix: string, length: number) =>
  Array.from({ length }, (_, index) => `${prefix}${index}`.padEnd(63, 'x'));
const extraKeys = Object.entries(RESERVED_LABELS)
  .filter(([, { extra }]) => extra > 0)
  .flatMap(([key, { extra }]) => (key.endsWith('.') ? longKeys(key, extra) : key));

/** The longest valid set in JSON, where a quote takes two bytes. */
export const LARGEST_LABELS = Object.fromEntries(
  [...longKeys('', 64), ...extraKeys].map((key) => [key, '"'.repeat(255)]),
);
