/** Fetches the provider's metadata, and finds out whether requests to it need the proxy. */
import * as oidc from 'openid-client';
import { loadCaBundle } from '../../../sockets/outgoing.ts';
import type { Transport } from '../../../sockets/transport.ts';
import { describeFailure, SetupError } from './failures.ts';
import type { OidcSettings } from './settings.ts';

export const TIMEOUT_SECONDS = 10;
const WELL_KNOWN = '/.well-known/openid-configuration';
const PROXY_VARIABLE = /^(https?|all)_proxy$/i;

export interface Discovery {
  readonly metadata: oidc.ServerMetadata;
  readonly fetch: oidc.CustomFetch;
  /** The provider responds only without the proxy. */
  readonly bypassesProxy: boolean;
}

interface DiscoveryOptions {
  readonly settings: OidcSettings;
  readonly env: NodeJS.ProcessEnv;
  readonly transport: Transport;
}

/** The configuration permits HTTP only on loopback. */
export const extensionsFor = ({ issuer }: OidcSettings) =>
  issuer.startsWith('http:') ? [oidc.allowInsecureRequests] : [];

/**
 * A node may have a proxy for its backups that cannot reach an internal provider. Both routes are therefore tried, and
 * first the one that has worked before.
 */
export async function discover({ settings, env, transport }: DiscoveryOptions, last?: Discovery): Promise<Discovery> {
  const trust = settings.caFile ? await loadCaBundle(settings.caFile, 'files.oidc.caFile') : undefined;
  const hasProxy = Object.entries(env).some(([name, value]) => value && PROXY_VARIABLE.test(name));
  const routes = !hasProxy ? [false] : last?.bypassesProxy ? [true, false] : [false, true];
  const failures = new Set<string>();
  for (const bypassesProxy of routes) {
    const fetch = transport(bypassesProxy ? {} : env, trust);
    try {
      return { metadata: await fetchMetadata(settings, fetch), fetch, bypassesProxy };
    } catch (error) {
      if (error instanceof SetupError) throw error;
      failures.add(describeFailure(error));
    }
  }
  throw new Error(`the discovery of ${settings.issuer} has failed: ${[...failures].join('; ')}`);
}

async function fetchMetadata(settings: OidcSettings, fetch: oidc.CustomFetch): Promise<oidc.ServerMetadata> {
  const { issuer, clientId } = settings;
  // With this URL, the library omits its own comparison of the issuer, which does not name the right value.
  const url = new URL(`${issuer.replace(/\/$/, '').replace(WELL_KNOWN, '')}${WELL_KNOWN}`);
  const options = { execute: extensionsFor(settings), timeout: TIMEOUT_SECONDS, [oidc.customFetch]: fetch };
  const metadata: oidc.ServerMetadata = (await oidc.discovery(url, clientId, {}, undefined, options)).serverMetadata();
  // With any difference, the operator's links would match no one.
  if (metadata.issuer !== issuer) throw new SetupError(`files.oidc.issuer must be exactly '${metadata.issuer}'`);
  const missing = ['authorization_endpoint', 'token_endpoint', 'jwks_uri'].find((name) => !metadata[name]);
  if (missing !== undefined) throw new SetupError(`the provider's metadata lacks ${missing}`);
  return metadata;
}
