/**
 * Adapts a bucket policy to a restore. It counts as a stored policy, so the checks of a new one do not apply. An Allow
 * can only become narrower, and a Deny only wider.
 */
import { InvalidPolicy } from '../policy/document.ts';
import { parsePolicy } from '../policy/parse.ts';
import { ANYONE, type Policy } from '../policy/policy.ts';
import { compileWildcards, type Matcher } from '../policy/wildcards.ts';

type Strings = string | readonly string[];

/** The elements that a restore changes or compares, in a document that has passed `parsePolicy`. */
interface Statement {
  readonly Effect: 'Allow' | 'Deny';
  readonly Principal: '*' | { readonly AWS: Strings };
  readonly Resource: Strings;
  readonly Condition?: object;
}

const RESOURCE = /^(arn:aws:s3:::)([^/]*)(.*)$/s;

/**
 * Returns the original text if nothing changes, and undefined if no statement remains. Null is a lost policy, which
 * closes its bucket. `from` and `to` are the bucket's names in the backup and in this cluster.
 */
export function adaptPolicy(
  text: string | null | undefined,
  from: string,
  to: string,
  admits: (audience: string) => boolean,
): string | null | undefined {
  if (text === undefined) return undefined;
  if (text === null || parse(text) === null) return null;
  const before = statementsOf(text);
  const after = before.flatMap((statement) => adaptStatement(statement, from, to, admits) ?? []);
  if (JSON.stringify(after) === JSON.stringify(before)) return text;
  if (after.length === 0) return undefined;
  const adapted = JSON.stringify({ ...JSON.parse(text), Statement: after });
  // Longer names may exceed the limits.
  return parse(adapted) && adapted;
}

/** Returns the resources for which the policy `present` lacks a Deny of `wanted`. A lost policy denies everything. */
export function unprotectedResources(present: string | null | undefined, wanted: string | null | undefined): Matcher[] {
  if (present === null) return [];
  if (wanted === null) return [() => true];
  const remaining = denialsOf(present);
  return denialsOf(wanted).flatMap(({ principals, permissions, condition, resources, patterns }) => {
    const asStrict = remaining.filter(
      (other) =>
        (other.principals.has(ANYONE) || [...principals].every((each) => other.principals.has(each))) &&
        [...permissions].every((each) => other.permissions.has(each)) &&
        (other.condition === undefined || other.condition === condition),
    );
    return resources.filter((_, place) => !asStrict.some((other) => other.patterns.includes(patterns[place]!)));
  });
}

function denialsOf(text: string | undefined) {
  const policy = text && parse(text);
  if (!policy) return [];
  const conditions = statementsOf(text).map(({ Condition }) => Condition && JSON.stringify(Condition));
  return policy.statements.flatMap((each, place) =>
    each.effect === 'Deny' ? { ...each, condition: conditions[place] } : [],
  );
}

/** Whether a Deny covers an object under its name `from`, but not under `to`. */
export function escapesDenial({ statements }: Policy, container: string, from: string, to: string): boolean {
  return statements.some(({ effect, resources }) => {
    const covers = (name: string) => resources.some((matches) => matches(`${container}/${name}`));
    return effect === 'Deny' && covers(from) && !covers(to);
  });
}

function adaptStatement(statement: Statement, from: string, to: string, admits: (audience: string) => boolean) {
  const { Effect, Principal, Resource } = statement;
  const isDeny = Effect === 'Deny';
  const named = Principal === '*' ? Principal : Principal.AWS;
  const principals = adaptEach(named, (principal) => {
    const audience = principal.replace(/^arn:aws:iam::(.*):(?:root|user\/(.*))$/, '$1:$2').replace(/:$/, '');
    return isDeny || admits(audience) ? [principal] : [];
  });
  const resources = adaptEach(Resource, (resource) => renameResource(resource, from, to, isDeny));
  if (principals.length === 0 || resources.length === 0) return null;
  return { ...statement, Principal: principals === named ? Principal : { AWS: principals }, Resource: resources };
}

function renameResource(resource: string, from: string, to: string, isDeny: boolean): string[] {
  const [, prefix, bucket = '*', rest] = RESOURCE.exec(resource) ?? [];
  if (from === to || bucket === '*') return [resource];
  if (!bucket.includes('*') && compileWildcards(bucket)(from)) return [prefix + to + rest];
  if (!isDeny) return [];
  // A star can match both the end of the bucket's name and the start of an object's, which no new name preserves.
  return bucket.includes('*') ? [`${prefix}${to}*`] : [resource];
}

/** Keeps the form of a value that does not change. */
function adaptEach(value: Strings, adapt: (text: string) => string[]): Strings {
  const before = [value].flat();
  const after = before.flatMap(adapt);
  return JSON.stringify(after) === JSON.stringify(before) ? value : after;
}

const statementsOf = (text: string): Statement[] => [JSON.parse(text).Statement].flat();

function parse(text: string): Policy | null {
  try {
    return parsePolicy(text);
  } catch (error) {
    if (error instanceof InvalidPolicy) return null;
    throw error;
  }
}
