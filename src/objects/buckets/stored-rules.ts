/** The stored text of a configuration that is a list of rules: JSON with a version. */
import { ArchipelagoError } from '../../base/index.ts';

const FORMAT_VERSION = 1;

type Check = (value: unknown) => boolean;

export const encodeRules = <Rule>(rules: readonly Rule[]): string => JSON.stringify({ version: FORMAT_VERSION, rules });

/** Refuses anything but what `encodeRules` writes: a rule that has lost a condition would apply to too much. */
export function decodeRules<Rule>(kind: string, text: string, isRule: Check): readonly Rule[] {
  const damaged = (cause?: unknown) =>
    new ArchipelagoError('corrupt', `a stored ${kind} configuration is damaged`, {
      cause,
      hint: 'an owner of the account must set it again, or delete it',
    });
  let stored: { version?: unknown; rules?: unknown } | null;
  try {
    stored = JSON.parse(text);
  } catch (cause) {
    throw damaged(cause);
  }
  if (typeof stored?.version === 'number' && stored.version > FORMAT_VERSION)
    throw new ArchipelagoError('unsupported-version', `a stored ${kind} configuration has version ${stored.version}`);
  if (stored?.version !== FORMAT_VERSION || !listOf(isRule)(stored.rules)) throw damaged();
  return stored.rules as Rule[];
}

export const isText: Check = (value) => typeof value === 'string';
export const isFlag: Check = (value) => typeof value === 'boolean';
export const isCount: Check = (value) => Number.isSafeInteger(value) && (value as number) >= 0;

export function listOf(isItem: Check): Check {
  return (value) => Array.isArray(value) && value.every(isItem);
}

/** Checks for an object that has no other fields than these. */
export function shape(fields: Readonly<Record<string, Check>>, ...required: readonly string[]): Check {
  return (value) =>
    typeof value === 'object' &&
    value !== null &&
    required.every((name) => name in value) &&
    Object.entries(value).every(([name, field]) => Object.hasOwn(fields, name) && fields[name]!(field));
}
