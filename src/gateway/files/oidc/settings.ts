/** The section `[files.oidc]` of node.toml, and the test for its required claim. */

export interface OidcSettings {
  readonly issuer: string;
  readonly clientId: string;
  readonly clientSecretFile: string | null;
  readonly scopes: readonly string[];
  readonly label: string;
  readonly newAccounts: {
    readonly claim: string;
    readonly value: string;
    readonly quotaBytes: number;
    readonly quotaObjects: number;
  } | null;
}

export type Claims = Readonly<Record<string, unknown>>;

/** The claim must equal the value, or be a list that has it. A name that no claim has is read as a dotted path. */
export function hasClaim(claims: Claims, name: string, value: string): boolean {
  const found = Object.hasOwn(claims, name) ? claims[name] : name.split('.').reduce(fieldOf, claims);
  return [found].flat().some((each) => each !== undefined && typeof each !== 'object' && String(each) === value);
}

const fieldOf = (parent: unknown, name: string): unknown =>
  typeof parent === 'object' && parent !== null && Object.hasOwn(parent, name) ? (parent as Claims)[name] : undefined;
