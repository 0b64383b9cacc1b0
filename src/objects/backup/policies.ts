/**
 * Adapts a bucket policy to a restore. It counts as a stored policy, so the checks of a new one do not apply. An Allow
 * can only become narrower, and a Deny only wider.
 */
import { InvalidPolicy } from '../policy/document.ts';
import { parsePolicy } from '../policy/parse.ts';
import type { Policy } from '../policy/policy.ts';
import { compileWildcards } from '../policy/wildcards.ts';

type Strings = string | readonly string[];

/** The elements that a restore changes, in a document that has passed `parsePolicy`. */
interface Statement {
  readonly Effect: 'Allow' | 'Deny';
  readonly Principal: '*' | { readonly AWS: Strings };
  readonly Resource: Strings;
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

/** Whether the policy `present` has every Deny of `wanted`. */
export function hasDenials(present: string | null | undefined, wanted: string | null | undefined): boolean {
  if (wanted === undefined || present === null) return true;
  if (wanted === null) return false;
  const known = new Set((present && parse(present) ? statementsOf(present) : []).map((each) => JSON.stringify(each)));
  return statementsOf(wanted).every((each) => each.Effect === 'Allow' || known.has(JSON.stringify(each)));
}

/** Whether a Deny covers an object under its name `from`, but not under `to`. */
export function escapesDenial(text: string, container: string, from: string, to: string): boolean {
  return parsePolicy(text).statements.some(({ effect, resources }) => {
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
