/** The listeners of the HTTP server: a Unix socket that file permissions protect, and TCP. */
import type { RequestListener, Server } from 'node:http';
import type { AddressInfo, ListenOptions, Socket } from 'node:net';
import { createServer } from '../api/client/node-http.ts';
import { ArchipelagoError, isSystemError, type Log } from '../base/index.ts';
import { type ReloadableServer, type TlsFiles, tlsServer } from './certificates.ts';
import { limitConnections } from './connection-limit.ts';
import { bindUnixSocket, type SocketAccess } from './unix-socket.ts';

export interface TcpListen {
  host: string;
  port: number;
  /** Absent for plain HTTP. */
  tls?: TlsFiles | null;
}

/** Unauthenticated clients can connect, so the number of connections and the time for request headers are limited. */
const TCP_LIMITS = { headersTimeout: 10_000, connectionsCheckingInterval: 2_000 };
const MAX_TCP_CONNECTIONS = 256;
/** With a full backlog, a Unix socket refuses a non-blocking client at once. */
const UNIX_BACKLOG = 4096;

export async function listenOnUnix(path: string, access: SocketAccess, listener: RequestListener): Promise<Server> {
  const server = createServer(listener);
  await bindUnixSocket(path, () => listen(server, { path, backlog: UNIX_BACKLOG }), access);
  return server;
}

export interface TcpListener extends ReloadableServer {
  readonly url: string;
  /** Exempts a connection from eviction at the connection limit, until the returned function is called. */
  protect(socket: Socket): () => void;
}

export async function listenOnTcp(
  { host, port, tls }: TcpListen,
  listener: RequestListener,
  log: Log,
): Promise<TcpListener> {
  const { server, reload } =
    tls == null
      ? { server: createServer(TCP_LIMITS, listener), reload() {} }
      : tlsServer('http', tls, TCP_LIMITS, listener, log);
  const protect = limitConnections(server, MAX_TCP_CONNECTIONS);
  const bound = await listenAt(server, { host, port }, 'http.listen');
  return {
    server,
    reload,
    protect,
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
  if (!isSystemError(error, 'EADDRINUSE')) return ArchipelagoError.from(error, `cannot listen on ${host} port ${port}`);
  const hint = `change ${key} in node.toml, or stop the other program`;
  return new ArchipelagoError('in-use', `port ${port} on ${host} is in use`, { hint, cause: error });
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
