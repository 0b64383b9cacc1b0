/** The two ways to reach the admin API: a Unix socket, and the URL of a TCP listener with a token. */
import type { ClientRequest, OutgoingHttpHeaders } from 'node:http';
import { ArchipelagoError, isSystemError, startHint } from '../../base/index.ts';
import { request } from './node-http.ts';

export interface Endpoint {
  /** The socket path or the URL. It never contains a secret. */
  readonly address: string;
  /** True for a URL. The node's sockets, devices and files are then not those of this host. */
  readonly isRemote: boolean;
  /** Starts a request on a connection of its own. The caller ends it. */
  start(method: string, path: string, headers: OutgoingHttpHeaders): ClientRequest;
  /** Returns the error for a connection that was never established, or null if the request may have been sent. */
  explain(error: NodeJS.ErrnoException): ArchipelagoError | null;
}

/** Without a TLS server name, Node derives one, and compiles its large pattern for IPv6 addresses to do so. */
const OWN_CONNECTION = { agent: false, servername: '' };

export function socketEndpoint(socketPath: string): Endpoint {
  return {
    address: socketPath,
    isRemote: false,
    start: (method, path, headers) => request({ socketPath, method, path, headers, ...OWN_CONNECTION }),
    explain(cause) {
      if (isSystemError(cause, 'EACCES', 'EPERM'))
        return new ArchipelagoError('forbidden', `no permission for ${socketPath}`, {
          cause,
          reason: 'no-node',
          hint: 'use sudo, or the user or the group that runs the node',
        });
      if (cause.syscall !== 'connect') return null;
      return new ArchipelagoError('unavailable', `no node responds at ${socketPath}`, { cause, hint: startHint() });
    },
  };
}
