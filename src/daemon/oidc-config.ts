/** The table `[files.oidc]` of `node.toml`. */
import { z } from 'zod';
import { personFields } from '../api/sso-fields.ts';
import { isLoopback } from '../base/index.ts';

function isProtected(issuer: string): boolean {
  const url = URL.parse(issuer);
  return url !== null && (url.protocol === 'https:' || isLoopback(url.hostname.replace(/^\[|\]$/g, '')));
}

const newAccountsSchema = z.strictObject({
  claim: z.string().min(1).describe('The claim that a person needs, such as `groups` or `realm_access.roles`'),
  value: z.string().min(1).describe('What that claim must equal or, if it is a list, contain'),
  quotaBytes: z
    .int()
    .min(0)
    .default(10 * 2 ** 30)
    .describe('The quota of a new account, in bytes'),
  quotaObjects: z.int().min(0).default(1_000_000).describe('The quota of a new account, in objects'),
});

export const oidcSchema = z.strictObject({
  issuer: personFields(z)
    .issuer.refine(isProtected, 'must use HTTPS, unless the provider is on loopback')
    .describe('The URL of the OpenID Connect provider, exactly as in its `iss` claim'),
  clientId: z.string().min(1).describe('The id under which the files page is registered there'),
  clientSecretFile: z.string().min(1).optional().describe('A file with the client secret. Absent for a public client'),
  scopes: z
    .array(z.string().regex(/^[!#-[\]-~]+$/, 'must be one scope, without spaces'))
    .default(['profile', 'email'])
    .describe('The scopes to request besides `openid`'),
  label: z.string().min(1).max(40).default('single sign-on').describe('The button reads "Continue with LABEL"'),
  newAccounts: newAccountsSchema.optional().describe('Lets a first sign-in create an account. Off when absent'),
});

export function resolveOidc(
  { clientSecretFile, newAccounts, ...given }: z.output<typeof oidcSchema>,
  resolvePath: (path: string) => string,
) {
  return {
    ...given,
    clientSecretFile: clientSecretFile === undefined ? null : resolvePath(clientSecretFile),
    newAccounts: newAccounts ?? null,
  };
}
