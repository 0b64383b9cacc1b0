/** Query filters that may be repeated, and how their values combine. */
import type { z } from 'zod';
import type { Zod } from './operation.ts';

const MAX_VALUES = 16;

/** A volume has at most one value of these, so it must match any given one. Of other filters it must match all. */
const ALTERNATIVES: ReadonlySet<string> = new Set(['kind', 'owner', 'account', 'origin', 'image']);

export type FilterValues<Value = string> = Value | Value[] | undefined;

export function repeatable<Schema extends z.ZodType>(z: Zod, value: Schema) {
  // The default message of a union omits the reason.
  const error = ({ input, errors }: z.core.$ZodRawIssue<z.core.$ZodIssueInvalidUnion>) =>
    errors[Number(Array.isArray(input))]?.[0]?.message;
  return z.union([value, z.array(value).max(MAX_VALUES)], { error }).optional();
}

export const labelFilter = (z: Zod) =>
  repeatable(z, z.string().regex(/^[^=]+=/, 'must have the form KEY=VALUE')).describe('if repeated, all must match');

export function valuesOf<Value>(values: FilterValues<Value>): Value[] {
  return Array.isArray(values) ? values : values === undefined ? [] : [values];
}

/** Combines the tests for the values of one filter. */
export function combineTests<Item>(
  filter: string,
  tests: readonly ((item: Item) => boolean)[],
): (item: Item) => boolean {
  if (tests.length === 1) return tests[0]!;
  if (tests.length > 0 && ALTERNATIVES.has(filter)) return (item) => tests.some((test) => test(item));
  return (item) => tests.every((test) => test(item));
}
