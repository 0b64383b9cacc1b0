/** Decisions about all names with one prefix, including those that have no object yet. */
import { allows, authorize } from '../auth/authorize.ts';
import { accessOf, audiencesOf } from '../sharing/grants.ts';
import type { SharedPath } from '../sharing/paths.ts';
import { type Condition, type ConditionValues, TAG_KEY } from './conditions.ts';
import { type AccessRequest, decide } from './decision.ts';
import { ANYONE, type Statement } from './policy.ts';
import { keyAllows } from './restrictions.ts';

const isOnTag = ({ key }: Condition): boolean => key.startsWith(TAG_KEY);

export const matchesAll = ({ patterns, resources }: Statement, path: string): boolean =>
  patterns.some((pattern, place) => pattern.endsWith('*') && resources[place]!(path));

export function matchesSome({ patterns }: Statement, path: string): boolean {
  const given = [...path];
  return patterns.some((pattern) => {
    const start = [...pattern.split('*', 1)[0]!];
    if (start.length < given.length && !pattern.includes('*')) return false;
    return start.slice(0, given.length).every((each, place) => each === '?' || each === given[place]);
  });
}

/**
 * Returns the request for the least favorable object with the prefix. Its policy has each Allow that applies to all
 * such objects, and each Deny that applies to any, whatever their tags.
 */
export function forPrefix<Request extends AccessRequest>(request: Request, prefix: string): Request {
  const { resource, found } = request;
  const path = `${resource.container}/${prefix}`;
  const statements = (found.policy?.statements ?? []).flatMap((statement) => {
    const conditions = statement.conditions.filter((condition) => !isOnTag(condition));
    const applies =
      statement.effect === 'Deny'
        ? matchesSome(statement, path)
        : matchesAll(statement, path) && !statement.conditions.some(isOnTag);
    return applies ? { ...statement, conditions, resources: [() => true] } : [];
  });
  return {
    ...request,
    resource: { ...resource, name: prefix },
    found: { ...found, object: null, policy: { statements } },
  };
}

/**
 * Whether the client may list and read all that a dynamic manifest with the prefix can deliver to any reader.
 * `found.sharing` must be that of the prefix as a name, and `below` must have the shared paths that begin with it.
 */
export function mayReadPrefix(request: AccessRequest, prefix: string, below: readonly SharedPath[]): boolean {
  const { principal, resource, found } = request;
  if (!keyAllows(principal.identity, 'read', resource, 's3:GetObject')) return false;
  const guarded = { ...resource, headers: found.container?.headers ?? {}, isVirtual: false };
  const isShared = isPrefixShared(request, prefix, below);
  const baseOf = (name: string | null) => (isShared ? 'granted' : authorize(principal, 'read', { ...guarded, name }));
  const conditionValues: ConditionValues = (key) =>
    key === 's3:prefix' ? prefix : key === 's3:delimiter' ? '' : request.conditionValues?.(key);
  if (!allows(decide({ ...request, conditionValues }, baseOf(null), 'read', 's3:ListBucket'))) return false;
  const path = `${resource.container}/${prefix}`;
  const statements = (found.policy?.statements ?? []).filter((statement) => !hidesPartFromAll(statement, path));
  const reading = forPrefix({ ...request, found: { ...found, policy: { statements } } }, prefix);
  return allows(decide(reading, baseOf(prefix), 'read', 's3:GetObject'));
}

/** No reader gets the objects of such a Deny through a manifest, and the prefix may never have one. */
function hidesPartFromAll(statement: Statement, path: string): boolean {
  const { effect, principals, conditions } = statement;
  if (effect !== 'Deny' || !principals.has(ANYONE) || !conditions.every(isOnTag)) return false;
  return conditions.length > 0 || !matchesAll(statement, path);
}

function isPrefixShared({ principal, found }: AccessRequest, prefix: string, below: readonly SharedPath[]): boolean {
  const share = found.sharing?.share;
  if (principal.identity === null || !share || !prefix.startsWith(share.name.replace(/\/?$/, '/'))) return false;
  const audiences = audiencesOf(principal.identity, found.account?.headers ?? {});
  return [share, ...below].every(({ grants }) => grants.length === 0 || accessOf(grants, audiences) !== null);
}
