/** What the statements of a policy mean for one object or folder, for all clients at once. */
import type { ReaderLimit } from '../../base/index.ts';
import type { Tag } from '../core/attributes.ts';
import { TAG_KEY } from './conditions.ts';
import { type BucketPermission, PERMISSIONS } from './permissions.ts';
import type { Policy, Statement } from './policy.ts';
import { matchesAll, matchesSome } from './prefixes.ts';

export interface PolicyTarget {
  readonly container: string;
  readonly name: string;
  /** `name` is a prefix, and stands for objects with any name below it. */
  readonly isFolder: boolean;
  /** Null if they are unknown. */
  readonly tags: readonly Tag[] | null;
}

export interface Reach extends Pick<Statement, 'effect' | 'principals'> {
  /** Empty if the statement applies to every request of its principals. */
  readonly limits: readonly ReaderLimit[];
}

/** Returns the statements that can apply to a request with one of the permissions. */
export function statementsReaching(policy: Policy, target: PolicyTarget, wanted: readonly BucketPermission[]): Reach[] {
  return (['object', 'bucket'] as const).flatMap((level) => {
    const ofLevel = wanted.filter((permission) => PERMISSIONS[permission].level === level);
    const resource = level === 'object' ? target : { ...target, name: null, isFolder: false, tags: [] };
    return policy.statements.flatMap((statement, place) => {
      const { effect, principals, permissions } = statement;
      const limits = ofLevel.some((each) => permissions.has(each)) ? limitsOf(statement, place + 1, resource) : null;
      return limits === null ? [] : { effect, principals, limits };
    });
  });
}

/** Returns null if the statement never applies. A null name stands for the bucket. */
function limitsOf(statement: Statement, number: number, target: Omit<PolicyTarget, 'name'> & { name: string | null }) {
  const { container, name, isFolder, tags } = target;
  const { effect, patterns, resources, conditions } = statement;
  const path = name === null ? container : `${container}/${name}`;
  if (!(isFolder ? matchesSome(statement, path) : resources.some((matches) => matches(path)))) return null;
  const decided = conditions.filter(({ key }) => tags !== null && key.startsWith(TAG_KEY));
  if (!decided.every(({ key, isMet }) => isMet(tags!.find((tag) => TAG_KEY + tag.key === key)?.value))) return null;
  const keys = conditions.filter((condition) => !decided.includes(condition)).map(({ key }) => key);
  const limits: ReaderLimit[] = [];
  if (isFolder && !matchesAll(statement, path)) limits.push({ kind: 'names', effect, patterns });
  if (keys.length > 0) limits.push({ kind: 'condition', bucket: container, statement: number, keys });
  return limits;
}
