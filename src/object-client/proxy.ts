/**
 * Requests through an HTTP proxy. Node's own support resolves `..` in a path, which would address another object, and
 * it cannot abort a tunnel that is being opened.
 */
import { type ClientRequest, request as startRequest } from 'node:http';
import { Agent, type AgentOptions, type RequestOptions } from 'node:https';
import { unescape as percentDecode } from 'node:querystring';
import type { Duplex } from 'node:stream';
import { type ConnectionOptions, connect } from 'node:tls';

const TUNNEL_TIMEOUT_MS = 30_000;

export class ProxyRefusal extends Error {
  readonly status: number;

  constructor(status: number) {
    super(`the proxy responded with HTTP ${status}`);
    this.status = status;
  }
}

export const hostnameOf = (url: URL): string => url.hostname.replace(/^\[|\]$/g, '');

export const timeoutError = () => Object.assign(new Error('the server does not respond'), { code: 'ETIMEDOUT' });

function authorizationOf({ username, password }: URL): Record<string, string> {
  const secret = Buffer.from(percentDecode(`${username}:${password}`)).toString('base64');
  return username === '' ? {} : { 'proxy-authorization': `Basic ${secret}` };
}

/** Redirects a plain HTTP request to the proxy. */
export function throughProxy(proxy: URL, server: URL, request: RequestOptions): RequestOptions {
  // A cache does not take X-Auth-Key or X-Auth-Token for credentials, and would serve the response to other users.
  const headers = { host: server.host, 'cache-control': 'no-cache, no-store, no-transform', ...authorizationOf(proxy) };
  return {
    ...request,
    hostname: hostnameOf(proxy),
    port: proxy.port,
    path: server.origin + request.path,
    headers: { ...headers, ...(request.headers as Record<string, string>) },
  };
}

/** Opens each TLS connection within a CONNECT tunnel, so the proxy sees neither the key nor the data. */
export class TunnelAgent extends Agent {
  private readonly proxy: URL;
  private readonly opening = new Set<ClientRequest>();

  constructor(proxy: URL, options: AgentOptions) {
    super(options);
    this.proxy = proxy;
  }

  override createConnection(options: RequestOptions, done?: (error: Error | null, socket: Duplex) => void): undefined {
    const authority = `${options.host?.includes(':') ? `[${options.host}]` : options.host}:${options.port}`;
    const request = startRequest({
      hostname: hostnameOf(this.proxy),
      port: this.proxy.port,
      method: 'CONNECT',
      path: authority,
      headers: { host: authority, ...authorizationOf(this.proxy) },
      agent: false,
      timeout: TUNNEL_TIMEOUT_MS,
    });
    this.opening.add(request);
    request.on('close', () => this.opening.delete(request));
    request.on('timeout', () => request.destroy(timeoutError()));
    request.on('error', (error) => done?.(error, request.socket!));
    request.on('connect', ({ statusCode = 0 }, socket) => {
      if (statusCode === 200) done?.(null, connect({ ...(options as ConnectionOptions), socket }));
      else done?.(new ProxyRefusal(statusCode), socket.destroy());
    });
    request.end();
  }

  override destroy(): void {
    for (const request of this.opening) request.destroy();
    super.destroy();
  }
}
