/** The section `[files.oidc]` of node.toml. */

export type ClaimValue = string | number | boolean;

export interface OidcSettings {
  readonly issuer: string;
  readonly clientId: string;
  readonly clientSecretFile: string | null;
  readonly clientAuthentication: 'auto' | 'client_secret_basic' | 'client_secret_post';
  readonly caFile: string | null;
  readonly scopes: readonly string[];
  readonly label: string;
  readonly shareByAddress: boolean;
  readonly newAccounts: {
    readonly claim: string;
    readonly value: ClaimValue | readonly ClaimValue[];
    readonly quotaBytes: number;
    readonly quotaObjects: number;
  } | null;
}
