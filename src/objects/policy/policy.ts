/** A parsed bucket policy, and its evaluation. */
import type { Condition, ConditionValues } from './conditions.ts';
import { type BucketPermission, PERMISSIONS } from './permissions.ts';
import type { Matcher } from './wildcards.ts';

export const ANYONE = '*';

export interface Statement {
  readonly effect: 'Allow' | 'Deny';
  /** `ANYONE`, `ACCOUNT` or `ACCOUNT:USER`. */
  readonly principals: ReadonlySet<string>;
  readonly permissions: ReadonlySet<BucketPermission>;
  /** They match `BUCKET` or `BUCKET/KEY`. */
  readonly resources: readonly Matcher[];
  /** The text of each of `resources`. */
  readonly patterns: readonly string[];
  readonly conditions: readonly Condition[];
}

export interface Policy {
  readonly statements: readonly Statement[];
}

export interface PolicyRequest {
  /** The names of the client besides `ANYONE`. */
  readonly principals: readonly string[];
  readonly permission: BucketPermission;
  readonly container: string;
  readonly name: string | null;
  readonly values: ConditionValues;
}

export function hasStatement({ statements }: Policy, effect: Statement['effect'], request: PolicyRequest): boolean {
  const { principals, permission, container, name, values } = request;
  const path = name === null || PERMISSIONS[permission].level === 'bucket' ? container : `${container}/${name}`;
  return statements.some(
    (statement) =>
      statement.effect === effect &&
      statement.permissions.has(permission) &&
      (statement.principals.has(ANYONE) || principals.some((each) => statement.principals.has(each))) &&
      statement.resources.some((matches) => matches(path)) &&
      statement.conditions.every(({ key, isMet }) => {
        const value = values(key);
        return value === null ? effect === 'Allow' : isMet(value);
      }),
  );
}

/** Whether the policy allows anything to anonymous clients from any network. As in S3, a Deny does not count. */
export const isPublicPolicy = ({ statements }: Policy): boolean =>
  statements.some(
    ({ effect, principals, conditions }) =>
      effect === 'Allow' && principals.has(ANYONE) && !conditions.some(({ limitsNetwork }) => limitsNetwork),
  );

/** Whether an Allow lets anyone besides the account's admins read some object under some conditions. */
export const isSharingPolicy = ({ statements }: Policy, account: string): boolean =>
  statements.some(
    (each) => each.effect === 'Allow' && concernsReading(each) && [...each.principals].some((name) => name !== account),
  );

interface GuardedName {
  readonly policy: Policy | undefined;
  readonly container: string;
  readonly name: string;
}

/** Whether an Allow of reading covers only `to`, and whether a Deny covers only `from`. Both are in one account. */
export function readingChange(from: GuardedName, to: GuardedName) {
  const covers = ({ resources }: Statement, { container, name }: GuardedName) =>
    resources.some((each) => each(`${container}/${name}`));
  const coversOnly = (effect: Statement['effect'], one: GuardedName, other: GuardedName) =>
    (one.policy?.statements ?? [])
      .filter((each) => each.effect === effect && concernsReading(each) && covers(each, one))
      .some((each) => one.container !== other.container || !covers(each, other));
  return { addsAllow: coversOnly('Allow', to, from), losesDeny: coversOnly('Deny', from, to) };
}

function concernsReading({ permissions }: Statement): boolean {
  return permissions.has('s3:GetObject') || permissions.has('s3:GetObjectVersion');
}
