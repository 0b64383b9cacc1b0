/** The headers that keep user content from becoming a document or a script in the origin of the files page. */

/** The page and its assets replace the policy. */
export const PROTECTION = {
  'content-security-policy': "default-src 'none'; frame-ancestors 'none'; sandbox",
  'cross-origin-resource-policy': 'same-origin',
  'referrer-policy': 'no-referrer',
  'x-content-type-options': 'nosniff',
  'x-frame-options': 'DENY',
};

export const NO_STORE = { 'cache-control': 'no-store' };

/** A cached object could be opened without a token. */
export const OPAQUE_CONTENT = {
  ...NO_STORE,
  'content-type': 'application/octet-stream',
  'content-disposition': 'attachment',
};

/** A worker takes its policy from its own script, and a sandbox would keep it from calling the API. */
export const ASSET_POLICY = "default-src 'none'; script-src 'self'; connect-src 'self'; frame-ancestors 'none'";

export function pagePolicy(gatewayUrl: string): string {
  // A policy cannot name an IPv6 address.
  const gateway = new URL(gatewayUrl).origin.replace(/\[.*\]/, '*');
  return [
    ASSET_POLICY,
    "style-src 'self'",
    "worker-src 'self'",
    `img-src 'self' ${gateway}`,
    `media-src ${gateway}`,
    `frame-src ${gateway}`,
    `form-action ${gateway}`,
    "base-uri 'none'",
    "require-trusted-types-for 'script'",
    'trusted-types worker',
  ].join('; ');
}
