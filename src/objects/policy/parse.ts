/** Parses a bucket policy. Whatever is not implemented is refused, because ignoring it would change the meaning. */
import { checkApplicable, RESOURCE_PREFIX, refuseEncryptionNames } from './applicability.ts';
import { parseConditions } from './conditions.ts';
import {
  InvalidPolicy,
  type Json,
  listOf,
  membersOf,
  POLICY_LIMITS,
  parseDocument,
  quote,
  stringsOf,
} from './document.ts';
import { type BucketPermission, PERMISSIONS } from './permissions.ts';
import { ANYONE, type Policy, type Statement } from './policy.ts';
import { compileWildcards, type Matcher } from './wildcards.ts';

const VERSIONS: readonly Json[] = ['2012-10-17', '2008-10-17'];
const NAME = '[A-Za-z0-9][\\w.-]{0,63}';
const PRINCIPAL = new RegExp(`^(?:(${NAME})|arn:aws:iam::(${NAME}):(?:root|user/(${NAME})))$`);
const LOWER_CASE_PERMISSIONS = (Object.keys(PERMISSIONS) as BucketPermission[]).map(
  (permission) => [permission, permission.toLowerCase()] as const,
);

type Compiler = (pattern: string) => Matcher;

/** Throws `InvalidPolicy`. A new policy has a `bucket`, and each of its statements must be able to match there. */
export function parsePolicy(text: string, bucket?: string, isEncrypted = false): Policy {
  const document = membersOf(parseDocument(text), 'The policy', ['Version', 'Id', 'Statement']);
  if (document.has('Version') && !VERSIONS.includes(document.get('Version')!))
    throw new InvalidPolicy(`Version must be ${VERSIONS.join(' or ')}.`);
  checkLabel(document, 'Id');
  const statements = listOf(document.get('Statement'), 'Statement');
  if (statements.length > POLICY_LIMITS.statements)
    throw new InvalidPolicy(`A policy must not have more than ${POLICY_LIMITS.statements} statements.`);
  const compile = limitedCompiler();
  return { statements: statements.map((statement) => parseStatement(statement, compile, bucket, isEncrypted)) };
}

function limitedCompiler(): Compiler {
  let length = 0;
  return (pattern) => {
    if (pattern.includes('?')) length += pattern.length;
    if (length > POLICY_LIMITS.gapPatternLength)
      throw new InvalidPolicy(
        `The patterns with ? must not exceed ${POLICY_LIMITS.gapPatternLength} characters in all.`,
      );
    return compileWildcards(pattern);
  };
}

function checkLabel(members: Map<string, Json>, name: string): void {
  if (members.has(name) && typeof members.get(name) !== 'string') throw new InvalidPolicy(`${name} must be a string.`);
}

function parseStatement(value: Json, compile: Compiler, bucket: string | undefined, isEncrypted: boolean): Statement {
  const members = membersOf(value, 'A statement', ['Sid', 'Effect', 'Principal', 'Action', 'Resource', 'Condition']);
  checkLabel(members, 'Sid');
  const [effect, condition] = [members.get('Effect'), members.get('Condition')];
  if (effect !== 'Allow' && effect !== 'Deny') throw new InvalidPolicy('Effect must be Allow or Deny.');
  const principals = new Set(parsePrincipals(members.get('Principal')));
  const actions = stringsOf(members.get('Action'), 'Action').map((name) => ({
    name,
    permissions: parseAction(name, compile),
  }));
  const patterns = stringsOf(members.get('Resource'), 'Resource').map((each) => parseResource(each, bucket));
  const statement: Statement = {
    effect,
    principals,
    permissions: new Set(actions.flatMap(({ permissions }) => permissions)),
    resources: patterns.map(compile),
    patterns,
    conditions: condition === undefined ? [] : parseConditions(condition, compile, effect === 'Deny'),
  };
  if (bucket !== undefined && !isEncrypted) refuseEncryptionNames(statement, actions);
  if (bucket !== undefined) checkApplicable(statement, actions, bucket);
  return statement;
}

export function parsePrincipals(value: Json | undefined): string[] {
  if (value === ANYONE) return [ANYONE];
  if (value === undefined) throw new InvalidPolicy('Principal is missing.');
  return stringsOf(membersOf(value, 'Principal', ['AWS']).get('AWS'), 'Principal').map((principal) => {
    if (principal === ANYONE) return ANYONE;
    const [, plain, account = plain, user] = PRINCIPAL.exec(principal) ?? [];
    if (account !== undefined) return user === undefined ? account : `${account}:${user}`;
    const forms = '*, ACCOUNT, arn:aws:iam::ACCOUNT:root or arn:aws:iam::ACCOUNT:user/USER';
    throw new InvalidPolicy(`The principal ${quote(principal)} is not supported. Use ${forms}.`);
  });
}

/** Actions ignore case. */
function parseAction(action: string, compile: Compiler): BucketPermission[] {
  const matches = compile(action.toLowerCase());
  const found = LOWER_CASE_PERMISSIONS.filter(([, lower]) => matches(lower)).map(([permission]) => permission);
  if (found.length === 0) throw new InvalidPolicy(`The action ${quote(action)} is not supported.`);
  return found;
}

/** Returns the pattern for `BUCKET` and `BUCKET/KEY`. */
function parseResource(resource: string, bucket: string | undefined): string {
  if (resource === '*') return resource;
  if (!resource.startsWith(RESOURCE_PREFIX))
    throw new InvalidPolicy(`The resource ${quote(resource)} must begin with ${RESOURCE_PREFIX}.`);
  const pattern = resource.slice(RESOURCE_PREFIX.length);
  // A star can match the slash after the bucket too.
  const [start] = /^[^/*]*\*?/.exec(pattern)!;
  if (bucket !== undefined && (start.length > bucket.length * 2 + 1 || !compileWildcards(start)(bucket)))
    throw new InvalidPolicy(`The resource ${quote(resource)} is not in the bucket ${bucket}.`);
  return pattern;
}
