/** How a node connects to an outside HTTP server: directly or through a proxy, and with which authorities. */
import http from 'node:http';
import https from 'node:https';
import { createSecureContext, getCACertificates, type SecureContext } from 'node:tls';
import { ArchipelagoError, MAX_TRUST_FILE_BYTES, readSmallInput, systemErrorName } from '../base/index.ts';

interface AgentSettings extends http.AgentOptions {
  readonly proxy: URL | null;
  readonly trust: SecureContext | undefined;
}

export function newAgent(server: URL, { proxy, trust, ...limits }: AgentSettings): http.Agent {
  const options = { ...limits, ...(proxy && { proxyEnv: { http_proxy: proxy.href, https_proxy: proxy.href } }) };
  if (server.protocol !== 'https:') return new http.Agent(options);
  // Without a shared context, each connection would create its own.
  return new https.Agent({ ...options, secureContext: trust ?? createSecureContext() });
}

/** Trusts the certificates of a PEM file, in addition to the default ones. `setting` names the file, for the error. */
export async function loadCaBundle(path: string, setting: string): Promise<SecureContext> {
  const refuse = (problem: string, cause?: unknown) =>
    new ArchipelagoError('invalid-argument', `the CA bundle ${path} ${problem}`, { hint: `check ${setting}`, cause });
  const limit = { what: `the CA bundle ${path}`, maxBytes: MAX_TRUST_FILE_BYTES };
  const bundle = await readSmallInput(path, limit).then(String, (error: unknown) => {
    if (error instanceof ArchipelagoError) throw error;
    throw refuse(`cannot be read (${systemErrorName(error)})`, error);
  });
  if (!/-----BEGIN (TRUSTED )?CERTIFICATE-----/.test(bundle)) throw refuse('has no certificate in PEM format');
  return createSecureContext({ ca: [...getCACertificates(), bundle], allowPartialTrustChain: true });
}
