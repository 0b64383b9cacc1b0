/** Reduces the temporary URL keys, groups, ACLs and policy of a backup to the access that a later one still gives. */
import { isDeepStrictEqual } from 'node:util';
import { z } from 'zod';
import type { ObjectRestore } from '../../../api/backups/objects.ts';
import { isShallow } from '../../../api/backups/site-state.ts';
import type { RowOf } from '../rows.ts';

type Headers = RowOf<'bucket'>['settings']['headers'];
export type OmittedAccess = ObjectRestore['omitted'];

const TEMPORARY_URL_KEY = /^(x-\w+-meta-temp-url-key)(-2)?$/;
const USER_LIST = /^x-account-group-|^x-container-(read|write)$/;
/** Each one includes those before it. */
const CANNED_ACLS = ['authenticated-read', 'public-read', 'public-read-write'];

export function narrowHeaders(headers: Headers, later: Headers, omitted: OmittedAccess): Headers {
  const narrow = (name: string, value: string): string => {
    const [, urlKey] = TEMPORARY_URL_KEY.exec(name) ?? [];
    // A rotation moves a key to the other header.
    if (urlKey !== undefined && later[urlKey] !== value && later[`${urlKey}-2`] !== value) {
      omitted.temporaryUrlKeys++;
      return '';
    }
    const laterValue = later[name] ?? '';
    if (USER_LIST.test(name)) return narrowEntries(value.split(','), laterValue.split(','), omitted).join(',');
    if (name !== 'x-container-canned-acl' || CANNED_ACLS.indexOf(value) <= CANNED_ACLS.indexOf(laterValue))
      return value;
    omitted.grants++;
    return laterValue;
  };
  const entries = Object.entries(headers).map(([name, value]) => [name, narrow(name, value)]);
  return Object.fromEntries(entries.filter(([, value]) => value));
}

/** The last matching referrer rule decides, so rules with a later exclusion stay only if none has changed. */
function narrowEntries(entries: string[], later: string[], omitted: OmittedAccess): string[] {
  const isReferrer = (entry: string) => entry.startsWith('.r:');
  const isExclusion = (entry: string) => entry.startsWith('.r:-');
  const keepsReferrers =
    !later.some(isExclusion) || isDeepStrictEqual(entries.filter(isReferrer), later.filter(isReferrer));
  const kept = entries.filter(
    (entry) => isExclusion(entry) || (later.includes(entry) && (keepsReferrers || !isReferrer(entry))),
  );
  omitted.grants += entries.length - kept.length;
  return kept;
}

const strings = z.union([z.string().transform((text) => [text]), z.array(z.string())]);
const statementSchema = z.object({
  Effect: z.enum(['Allow', 'Deny']),
  Principal: z.union([z.literal('*').transform((anyone) => ({ AWS: [anyone as string] })), z.object({ AWS: strings })]),
  Action: strings,
  Resource: strings,
  Condition: z.unknown().optional(),
});

type Statement = z.output<typeof statementSchema>;

/** A later Deny revokes access too, and is added. Undefined is no policy, and null a lost one. */
export function narrowPolicy(
  text: string | null | undefined,
  laterText: string | undefined,
  omitted: OmittedAccess,
): string | null | undefined {
  if (text === null || text === laterText) return text;
  const [before, later] = [statementsOf(text), statementsOf(laterText)];
  if (before === null || later === null) return null;
  const isIn = (statements: Statement[], wanted: Statement) =>
    statements.some((each) => isDeepStrictEqual(each, wanted));
  const kept = before.flatMap((statement) => {
    const parts = later.flatMap((other) => intersect(statement, other) ?? []);
    if (statement.Effect === 'Deny' || isIn(parts, statement)) return statement;
    omitted.grants++;
    return parts;
  });
  const after = [...kept, ...later.filter((each) => each.Effect === 'Deny' && !isIn(before, each))];
  if (isDeepStrictEqual(after, before)) return text;
  return after.length === 0 ? undefined : JSON.stringify({ ...JSON.parse(text ?? laterText!), Statement: after });
}

/** Compares patterns as text, so the result may allow less than both do, but never more. */
function intersect(statement: Statement, later: Statement): Statement | null {
  if (later.Effect !== 'Allow' || !isDeepStrictEqual(statement.Condition, later.Condition)) return null;
  const common = (read: (each: Statement) => string[]) => read(statement).filter((each) => read(later).includes(each));
  const AWS = common(({ Principal }) => Principal.AWS);
  const [Action, Resource] = [common((each) => each.Action), common((each) => each.Resource)];
  if ([AWS, Action, Resource].some(({ length }) => length === 0)) return null;
  return { ...statement, Principal: { AWS }, Action, Resource };
}

function statementsOf(text: string | undefined): Statement[] | null {
  if (text === undefined) return [];
  try {
    const document = JSON.parse(text);
    if (!isShallow(document)) return null;
    return z.array(statementSchema).safeParse([document?.Statement].flat()).data ?? null;
  } catch (error) {
    if (error instanceof SyntaxError) return null;
    throw error;
  }
}
