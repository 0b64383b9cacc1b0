/** A limit on TCP connections that idle clients cannot use to lock other clients out. */
import type { Server, Socket } from 'node:net';

/**
 * Beyond `limit`, closes the oldest unprotected connection of the address that has the most of them. Connections count
 * from their TCP accept, so those that never begin a TLS handshake count too. The returned function protects a
 * connection, given its TCP or TLS socket, and returns a function that ends the protection.
 */
export function limitConnections(server: Server, limit: number): (socket: Socket) => () => void {
  const open = new Map<string, Socket>();
  /** The keys of connections, oldest first. */
  const unprotectedByAddress = new Map<string, Set<string>>();
  const list = (address: string, key: string) =>
    unprotectedByAddress.set(address, (unprotectedByAddress.get(address) ?? new Set<string>()).add(key));
  const unlist = (address: string, key: string) => {
    const keys = unprotectedByAddress.get(address);
    if (keys?.delete(key) && keys.size === 0) unprotectedByAddress.delete(address);
  };
  const evict = () => {
    // The new connection is unprotected, so there is a candidate.
    const [address, keys] = [...unprotectedByAddress].reduce((most, next) =>
      next[1].size > most[1].size ? next : most,
    );
    const key = keys.values().next().value!;
    open.get(key)!.destroy();
    // Not at its `close` event: more connections may be accepted before that.
    open.delete(key);
    unlist(address, key);
  };
  server.on('connection', (socket) => {
    const [address = '', key] = [socket.remoteAddress, keyOf(socket)];
    // The peer has reset the earlier connection with this key.
    open.get(key)?.destroy();
    open.set(key, socket);
    list(address, key);
    socket.once('close', () => {
      if (open.get(key) !== socket) return;
      open.delete(key);
      unlist(address, key);
    });
    if (open.size > limit) evict();
  });
  return (socket) => {
    const [address = '', key] = [socket.remoteAddress, keyOf(socket)];
    const connection = open.get(key);
    unlist(address, key);
    return () => {
      if (connection !== undefined && open.get(key) === connection) list(address, key);
    };
  };
}

/** Equal for a TLS socket and the TCP socket below it. */
function keyOf({ remoteAddress, remotePort, localAddress }: Socket): string {
  return `${remoteAddress} ${remotePort} ${localAddress}`;
}
