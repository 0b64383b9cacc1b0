/**
 * Refuses a new statement that no request can match: such a Deny would protect nothing, and nothing would show it.
 * Stored policies are not checked.
 */
import { type Condition, isKeyOf } from './conditions.ts';
import { InvalidPolicy, quote } from './document.ts';
import { type BucketPermission, PERMISSIONS } from './permissions.ts';
import type { Statement } from './policy.ts';
import { compileWildcards } from './wildcards.ts';

export const RESOURCE_PREFIX = 'arn:aws:s3:::';

type Level = (typeof PERMISSIONS)[BucketPermission]['level'];

/** One entry of `Action`, and the permissions that its wildcards match. */
export interface PolicyAction {
  readonly name: string;
  readonly permissions: readonly BucketPermission[];
}

/** Each action of a Deny must apply. An Allow needs only one: its user notices a right that is missing. */
export function checkApplicable(
  { effect, patterns, conditions }: Statement,
  actions: readonly PolicyAction[],
  bucket: string,
): void {
  const levels = new Set(patterns.flatMap((pattern) => levelsOf(pattern, bucket)));
  const problems = actions.flatMap((action) => findProblem(action, levels, conditions, bucket) ?? []);
  if (problems.length >= (effect === 'Deny' ? 1 : actions.length)) throw new InvalidPolicy(problems[0]);
}

/** A plain store refuses these requests. Its cluster may also have nodes of a version that cannot parse the names. */
export function refuseEncryptionNames({ conditions }: Statement, actions: readonly PolicyAction[]): void {
  const name =
    actions.find(({ permissions }) => permissions.every((each) => each.endsWith('EncryptionConfiguration')))?.name ??
    conditions.find(({ key }) => key === 's3:x-amz-server-side-encryption')?.key;
  if (name === undefined) return;
  throw new InvalidPolicy(`${quote(name)} is not supported, because the store is not encrypted.`);
}

function findProblem(action: PolicyAction, levels: Set<Level>, conditions: readonly Condition[], bucket: string) {
  let permissions = action.permissions.filter((permission) => levels.has(PERMISSIONS[permission].level));
  if (permissions.length === 0) {
    const resource = `${RESOURCE_PREFIX}${bucket}${PERMISSIONS[action.permissions[0]!].level === 'object' ? '/*' : ''}`;
    return `The action ${quote(action.name)} applies to no resource of its statement. Add one such as ${resource}.`;
  }
  for (const { key, isMet } of conditions) {
    if (!isMet(undefined)) permissions = permissions.filter((permission) => isKeyOf(key, permission));
    if (permissions.length === 0)
      return `No request for ${quote(action.name)} has the condition key ${quote(key)}. Remove one of the two.`;
  }
  return null;
}

/** Returns whether a resource pattern matches the bucket, and whether it can match an object of it. */
function levelsOf(pattern: string, bucket: string): Level[] {
  const prefix = [...`${bucket}/`];
  const fixed = [...pattern.split('*', 1)[0]!];
  const fitsPrefix = fixed.slice(0, prefix.length).every((each, place) => each === '?' || each === prefix[place]);
  const levels: Level[] = compileWildcards(pattern)(bucket) ? ['bucket'] : [];
  return fitsPrefix && (pattern.includes('*') || fixed.length > prefix.length) ? [...levels, 'object'] : levels;
}
