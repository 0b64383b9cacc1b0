/** What the statements of a policy mean for one object or folder, for all clients at once. */
import type { ReaderLimit } from '../../base/index.ts';
import type { ObjectAttributes } from '../core/attributes.ts';
import { TAG_KEY } from './conditions.ts';
import { type BucketPermission, PERMISSIONS } from './permissions.ts';
import type { Policy, Statement } from './policy.ts';
import { matchesAll, matchesSome } from './prefixes.ts';

export interface PolicyTarget {
  readonly container: string;
  readonly name: string;
  /** `name` is a prefix, and stands for objects with any name below it and any tags. */
  readonly isFolder: boolean;
  readonly attributes?: ObjectAttributes | undefined;
}

export interface Reach extends Pick<Statement, 'effect' | 'principals'> {
  /** Empty if the statement applies to every request of its principals. */
  readonly limits: readonly ReaderLimit[];
}

/** Returns the statements that can apply to a request with this permission. */
export function statementsReaching(
  policy: Policy | undefined,
  target: PolicyTarget,
  wanted: BucketPermission,
): Reach[] {
  const { container, name, isFolder, attributes } = target;
  const isOfObject = PERMISSIONS[wanted].level === 'object';
  const path = isOfObject ? `${container}/${name}` : container;
  const isPrefix = isOfObject && isFolder;
  const tagOf = (key: string) => attributes?.tags?.find((tag) => TAG_KEY + tag.key === key)?.value;
  return (policy?.statements ?? []).flatMap((statement, place) => {
    const { effect, principals, permissions, patterns, resources, conditions } = statement;
    if (!permissions.has(wanted)) return [];
    if (!(isPrefix ? matchesSome(statement, path) : resources.some((matches) => matches(path)))) return [];
    const decided = conditions.filter(({ key }) => !isPrefix && key.startsWith(TAG_KEY));
    if (!decided.every(({ key, isMet }) => isMet(isOfObject ? tagOf(key) : undefined))) return [];
    const keys = conditions.filter((condition) => !decided.includes(condition)).map(({ key }) => key);
    const limits: ReaderLimit[] = [];
    if (isPrefix && !matchesAll(statement, path)) limits.push({ kind: 'names', effect, patterns });
    if (keys.length > 0) limits.push({ kind: 'condition', bucket: container, statement: place + 1, keys });
    return { effect, principals, limits };
  });
}
