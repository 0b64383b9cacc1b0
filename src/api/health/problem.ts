/** What a health rule returns, and the phrases that the rules share. */

import type { HealthCode, Severity } from './codes.ts';
import type { HealthFinding } from './health.ts';

/** A message only counts further items. */
const MAX_LISTED = 5;

export type Affected = HealthFinding['affected'][number];

/** A finding before its list is truncated. Its texts contain no ages, so that they change only with the fault. */
export interface HealthProblem {
  readonly code: HealthCode;
  readonly message: string;
  readonly hint: string;
  /** By default, the usual one of the code. */
  readonly severity?: Severity;
  readonly affected?: readonly Affected[];
  /** By default, the length of `affected`, and at least 1. */
  readonly count?: number;
  /** Identifies each single fault, so that a mute hides no other. By default, the affected names. Never displayed. */
  readonly keys?: () => readonly string[];
}

/** False stands for a check that has passed. */
export type RuleResults = (HealthProblem | false)[];

interface Named {
  readonly name: string;
}

export function affectedOf(kind: Affected['kind'], items: readonly Named[]): Affected[] {
  return items.map(({ name }) => ({ kind, name }));
}

/** Returns the problem that `describe` makes of the items, or false if there are none. */
export function problemOf<Item extends Named>(
  code: HealthCode,
  kind: Affected['kind'],
  items: readonly Item[],
  describe: (items: readonly Item[], first: Item) => Omit<HealthProblem, 'code'>,
): HealthProblem | false {
  return items.length > 0 && { code, affected: affectedOf(kind, items), ...describe(items, items[0]!) };
}

/** Returns "a", "a and b", or "a, b, c, d, e and 7 more". `items` may be the first of `count`. */
export function listOf<Item extends Named>(
  items: readonly Item[],
  textOf = (item: Item) => item.name,
  count = items.length,
): string {
  const texts = items.slice(0, MAX_LISTED).map(textOf);
  const last = count > texts.length ? `${count - texts.length} more` : texts.pop();
  return texts.length === 0 ? (last ?? '') : `${texts.join(', ')} and ${last}`;
}

/** Returns "node a" or "nodes a and b". */
export function namesOf<Item extends Named>(noun: string, items: readonly Item[], textOf?: (item: Item) => string) {
  const names = listOf(items, textOf);
  return items.length === 1 ? `${noun} ${names}` : `${noun}s ${names}`;
}

/** Returns "Node a is" or "Nodes a and b are". */
export function subjectOf(noun: string, items: readonly Named[], verb: 'is' | 'has'): string {
  return `${namesOf(noun, items)} ${items.length === 1 ? verb : { is: 'are', has: 'have' }[verb]}`;
}

/** Returns the argument of a suggested command: the only name, or a placeholder. */
export function argumentOf(items: readonly Named[], placeholder: string): string {
  return items.length === 1 ? items[0]!.name : placeholder;
}

/** Returns a sentence to append with the first known cause. It must come last, because redaction cuts off the rest. */
export function causeOf(items: readonly (Named & { readonly error?: string | undefined })[]): string {
  const first = items.find(({ error }) => error !== undefined);
  return first === undefined ? '' : ` Cause${items.length === 1 ? '' : ` for ${first.name}`}: ${first.error}.`;
}

/** Formats the hint of an error as a sentence. */
export function sentenceOf(text: string): string {
  return `${text.charAt(0).toUpperCase()}${text.slice(1)}.`;
}
