/** The Unix sockets in a node's directory that connect its own processes. */
import type { Server } from 'node:net';
import { listenOnUnixSocket } from '../sockets/unix-socket.ts';

/** A client of these sockets can start programs or read every stored object. */
const OWNER_ALONE = { group: null, mode: 0o600 };

export function listenForOwner(server: Server, socketPath: string): Promise<void> {
  return listenOnUnixSocket(server, socketPath, OWNER_ALONE);
}
