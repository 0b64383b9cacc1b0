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

/** Returns the principals that an Allow lets read an object under some conditions. */
export function readersOf({ statements }: Policy, container: string, name: string): string[] {
  return statements
    .filter(concernsReading)
    .filter(({ effect, resources }) => effect === 'Allow' && resources.some((each) => each(`${container}/${name}`)))
    .flatMap(({ principals }) => [...principals]);
}

/** Whether an Allow of reading covers only the name `to`, or a Deny only the name `from`. */
export function mayAddReaders({ statements }: Policy, container: string, from: string, to: string): boolean {
  return statements.filter(concernsReading).some(({ effect, resources }) => {
    const covers = (name: string) => resources.some((each) => each(`${container}/${name}`));
    return effect === 'Allow' ? covers(to) && !covers(from) : covers(from) && !covers(to);
  });
}

function concernsReading({ permissions }: Statement): boolean {
  return permissions.has('s3:GetObject') || permissions.has('s3:GetObjectVersion');
}
