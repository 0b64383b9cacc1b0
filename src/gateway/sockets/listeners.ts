/** The listeners of the HTTP server: a Unix socket that file permissions protect, and TCP with a bearer token. */
import { createHash, timingSafeEqual } from 'node:crypto';
import type { IncomingMessage, RequestListener, Server } from 'node:http';
import type { AddressInfo, ListenOptions } from 'node:net';
import { createServer } from '../../api/node-http.ts';
import { ArchipelagoError, type Log } from '../../base/index.ts';
import { type ReloadableServer, type TlsFiles, tlsServer } from './certificates.ts';
import { limitConnections } from './connection-limit.ts';
import { bindUnixSocket, type SocketAccess } from './unix-socket.ts';

export interface TcpListen {
  host: string;
  port: number;
  /** A function is called for each request. An empty token admits no client. */
  token: string | (() => string);
  /** Absent for plain HTTP. */
  tls?: TlsFiles | null;
}

/** Unauthenticated clients can connect, so the number of connections and the time for request headers are limited. */
const TCP_LIMITS = { headersTimeout: 10_000, connectionsCheckingInterval: 2_000 };
const MAX_TCP_CONNECTIONS = 256;
/** Beyond this, the counts of refused requests start again. */
const MAX_COUNTED_ADDRESSES = 1024;

export async function listenOnUnix(path: string, access: SocketAccess, listener: RequestListener): Promise<Server> {
  const server = createServer(listener);
  await bindUnixSocket(path, () => listen(server, { path }), access);
  return server;
}

export async function listenOnTcp(
  { host, port, token, tls }: TcpListen,
  listener: RequestListener,
  log: Log,
): Promise<ReloadableServer & { url: string }> {
  const logRefusal = refusalLog(log);
  const bindRestricted: RequestListener = (request, response) => {
    if (hasToken(request.headers.authorization, typeof token === 'string' ? token : token())) {
      protect(request.socket);
      listener(request, response);
      return;
    }
    logRefusal(request);
    const error = new ArchipelagoError('forbidden', 'the bearer token is missing or wrong', {
      hint: "send the header 'Authorization: Bearer TOKEN'",
    });
    const headers = { 'content-type': 'application/json', 'www-authenticate': 'Bearer', connection: 'close' };
    response.writeHead(error.httpStatus, headers).end(JSON.stringify({ error: error.toBody() }));
  };
  const { server, reload } =
    tls == null
      ? { server: createServer(TCP_LIMITS, bindRestricted), reload() {} }
      : tlsServer('http', tls, TCP_LIMITS, bindRestricted, log);
  const protect = limitConnections(server, MAX_TCP_CONNECTIONS);
  const bound = await listenAt(server, { host, port }, 'http.listen');
  return {
    server,
    reload,
    url: `${tls == null ? 'http' : 'https'}://${host.includes(':') ? `[${host}]` : host}:${bound}`,
  };
}

/**
 * Resolves to the bound port. `key` is the setting in node.toml that the error names. With `fd`, the server uses that
 * socket, which another process has bound to the address.
 */
export async function listenAt(
  server: Server,
  { host, port, fd }: { host: string; port: number; fd?: number | undefined },
  key: string,
): Promise<number> {
  try {
    await listen(server, fd === undefined ? { host, port } : { fd });
  } catch (error) {
    throw listenError(error, { host, port }, key);
  }
  return (server.address() as AddressInfo).port;
}

export function listenError(error: unknown, { host, port }: { host: string; port: number }, key: string) {
  if ((error as NodeJS.ErrnoException).code !== 'EADDRINUSE')
    return ArchipelagoError.from(error, `cannot listen on ${host} port ${port}`);
  const hint = `change ${key} in node.toml, or stop the other program`;
  return new ArchipelagoError('in-use', `port ${port} on ${host} is in use`, { hint, cause: error });
}

/** Compares in constant time. */
function hasToken(header: string | undefined, token: string): boolean {
  const digest = (text: string) => createHash('sha256').update(text).digest();
  return token !== '' && timingSafeEqual(digest(header ?? ''), digest(`Bearer ${token}`));
}

/**
 * Logs the 1st, 2nd, 4th, 8th… refusal of each address, so that a client cannot fill the log. The URL is left out: it
 * may contain a token.
 */
function refusalLog(log: Log): (request: IncomingMessage) => void {
  const counts = new Map<string, number>();
  return ({ method, socket: { remoteAddress: from = 'unknown' } }) => {
    if (!counts.has(from) && counts.size >= MAX_COUNTED_ADDRESSES) counts.clear();
    const refusals = (counts.get(from) ?? 0) + 1;
    counts.set(from, refusals);
    if (Number.isInteger(Math.log2(refusals)))
      log.warn({ from, method, refusals }, 'refused a request with a missing or wrong bearer token');
  };
}

function listen(server: Server, where: ListenOptions | { fd: number }): Promise<void> {
  return new Promise((resolve, reject) => {
    server.once('error', reject);
    server.listen(where, () => {
      server.removeListener('error', reject);
      resolve();
    });
  });
}
