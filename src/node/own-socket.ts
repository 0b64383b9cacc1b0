/** Unix sockets in a node's directory by which its own processes reach each other. */
import type { Server } from 'node:net';
import { bindUnixSocket } from '../gateway/sockets/unix-socket.ts';

/** Who may connect may start programs or read every file. */
const OWNER_ALONE = { group: null, mode: 0o600 };

export function listenForOwner(server: Server, socketPath: string): Promise<void> {
  const bind = () =>
    new Promise<void>((resolve, reject) => {
      server.once('error', reject).listen(socketPath, resolve);
    });
  return bindUnixSocket(socketPath, bind, OWNER_ALONE);
}
