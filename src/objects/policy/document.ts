/** The JSON of a bucket policy, and its limits. */
import { abbreviate } from '../../base/index.ts';
import { describeJsonError } from './json-errors.ts';

export const POLICY_LIMITS = {
  bytes: 20 << 10,
  /** The values of a condition are at this depth. */
  depth: 6,
  statements: 100,
  /** The total length of the patterns that have a `?`. It bounds the time of an evaluation. */
  gapPatternLength: 1024,
} as const;

/** The message names the element, and is meant for the client. */
export class InvalidPolicy extends Error {}

export type Json = string | number | boolean | null | readonly Json[] | { readonly [name: string]: Json };

/** Refuses duplicate keys: `JSON.parse` keeps the last one, and so could drop a Deny. */
export function parseDocument(text: string): Json {
  if (Buffer.byteLength(text) > POLICY_LIMITS.bytes)
    throw new InvalidPolicy(`A policy must not exceed ${POLICY_LIMITS.bytes} bytes.`);
  try {
    const document = JSON.parse(text);
    checkStructure(text);
    return document;
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw error;
    throw new InvalidPolicy(`The policy is not valid JSON: ${describeJsonError(text)}.`);
  }
}

function checkStructure(text: string): void {
  const open: Set<string>[] = [];
  let lastString = '';
  for (let at = 0; at < text.length; at++) {
    const character = text[at];
    if (character === '"') {
      const start = at++;
      while (at < text.length && text[at] !== '"') at += text[at] === '\\' ? 2 : 1;
      lastString = JSON.parse(text.slice(start, at + 1));
      if (!lastString.isWellFormed()) throw new InvalidPolicy('The policy has a string that is not valid Unicode.');
    } else if (character === '{' || character === '[') {
      if (open.push(new Set()) > POLICY_LIMITS.depth)
        throw new InvalidPolicy(`A policy must not nest more than ${POLICY_LIMITS.depth} levels.`);
    } else if (character === '}' || character === ']') open.pop();
    else if (character === ':') {
      if (open.at(-1)?.has(lastString)) throw new InvalidPolicy(`The policy repeats the key ${quote(lastString)}.`);
      open.at(-1)?.add(lastString);
    }
  }
}

export const quote = (value: Json): string => abbreviate(JSON.stringify(value), 200);

/** Returns the members of a JSON object. With `known`, any other member is refused. */
export function membersOf(value: Json | undefined, element: string, known?: readonly string[]): Map<string, Json> {
  if (typeof value !== 'object' || value === null || Array.isArray(value))
    throw new InvalidPolicy(`${element} must be a JSON object.`);
  const members = new Map(Object.entries(value));
  const unknown = known && [...members.keys()].find((name) => !known.includes(name));
  if (unknown !== undefined)
    throw new InvalidPolicy(`${element} has the unsupported element ${quote(unknown)}. Use ${known!.join(', ')}.`);
  if (members.size === 0) throw new InvalidPolicy(`${element} must not be empty.`);
  return members;
}

/** A single value stands for a list of one. */
export function listOf(value: Json | undefined, element: string): readonly Json[] {
  const list = value === undefined ? [] : Array.isArray(value) ? value : [value];
  if (list.length === 0) throw new InvalidPolicy(`${element} is missing or empty.`);
  return list;
}

export function stringsOf(value: Json | undefined, element: string): string[] {
  return listOf(value, element).map((each) => {
    if (typeof each !== 'string') throw new InvalidPolicy(`${element} must be a string or a list of strings.`);
    if (each.includes('${')) throw new InvalidPolicy(`${element} has a policy variable, which is not supported.`);
    return each;
  });
}
