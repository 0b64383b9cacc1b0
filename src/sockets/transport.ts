/** The HTTP client for identity providers. The global `fetch` can use neither our own proxy nor another authority. */
import http, { type IncomingMessage } from 'node:http';
import https from 'node:https';
import type { SecureContext } from 'node:tls';
import type { CustomFetch, CustomFetchOptions } from 'openid-client';
import { isLoopback } from '../base/index.ts';
import { newAgent } from './outgoing.ts';
import { proxyFor, withoutBrackets } from './proxy.ts';

const MAX_RESPONSE_BYTES = 1 << 20;
/** The abort of a request does not close a tunnel that is still being opened. */
const CONNECT_TIMEOUT_MS = 10_000;

/** `env` has the proxy variables. */
export type Transport = (env: NodeJS.ProcessEnv, trust: SecureContext | undefined) => CustomFetch;

export const httpTransport: Transport = (env, trust) => async (text, options) => {
  const url = new URL(text);
  const proxy = proxyThatReaches(url, env);
  const agent = newAgent(url, { proxy, trust, timeout: CONNECT_TIMEOUT_MS });
  try {
    return await responseOf(await send(url, agent, options));
  } catch (error) {
    const cause = options.signal?.aborted ? new Error('no response in time') : withoutProxyUrl(error);
    throw new Error(`cannot reach ${url.origin}${proxy ? ` through the proxy ${proxy.origin}` : ''}`, { cause });
  } finally {
    agent.destroy();
  }
};

/** A proxy on another host cannot reach this one's loopback, and could read and forge what needs no TLS there. */
function proxyThatReaches(server: URL, env: NodeJS.ProcessEnv): URL | null {
  const isLocal = ({ hostname }: URL) => isLoopback(withoutBrackets(hostname));
  const proxy = proxyFor(server, env);
  return proxy !== null && isLocal(server) && !isLocal(proxy) ? null : proxy;
}

function send(url: URL, agent: http.Agent, { method, headers, body, signal }: CustomFetchOptions) {
  return new Promise<IncomingMessage>((resolve, reject) => {
    // A request that waits for its tunnel reports no abort.
    signal?.addEventListener('abort', () => reject(signal.reason));
    (url.protocol === 'https:' ? https : http)
      .request(url, { agent, method, headers, ...(signal && { signal }) }, resolve)
      .on('error', reject)
      .end(body ? String(body) : undefined);
  });
}

async function responseOf(message: IncomingMessage): Promise<Response> {
  const chunks: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of message) {
    bytes += chunk.byteLength;
    if (bytes > MAX_RESPONSE_BYTES) throw new Error(`the response exceeds ${MAX_RESPONSE_BYTES} bytes`);
    chunks.push(chunk);
  }
  const headers = Object.entries(message.headers).map(([name, value]): [string, string] => [name, String(value)]);
  return new Response(bytes === 0 ? null : Buffer.concat(chunks), { status: message.statusCode!, headers });
}

/** Node quotes the URL of a proxy that refuses a tunnel, with its password. */
function withoutProxyUrl(error: unknown): unknown {
  const { code, statusCode } = Object(error);
  if (code !== 'ERR_PROXY_TUNNEL') return error;
  return new Error(`the proxy has opened no tunnel${statusCode ? ` (HTTP ${statusCode})` : ''}`);
}
