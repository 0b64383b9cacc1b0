/**
 * The NBD listening sockets. This process binds and holds them, and each data process in turn accepts from them. A
 * client that connects between two data processes waits in the listen backlog instead of being refused.
 */
import { existsSync } from 'node:fs';
import { ArchipelagoError, isSystemError } from '../../base/index.ts';
import { type BoundSocket, bindPath, bindPort } from '../../sockets/bound-socket.ts';
import { bindUnixSocket } from '../../sockets/unix-socket.ts';
import type { NbdEndpoints } from './messages.ts';

export class NbdSockets {
  /** The sockets by address, in the order in which data processes inherit them: the Unix socket first. */
  private bound = new Map<string, BoundSocket>();

  /** Binds exactly these sockets, and keeps those that are already bound. */
  async bind({ socket, access, listen }: NbdEndpoints): Promise<void> {
    const before = this.bound;
    // A change of group or mode requires a new socket.
    const unix = `${socket} ${access.group} ${access.mode}`;
    const wanted = new Map<string, () => Promise<BoundSocket>>([
      [unix, () => bindUnixSocket(socket, async () => bindPath(socket), access)],
    ]);
    if (listen !== null) wanted.set(`${listen.host} port ${listen.port}`, () => bindTcp(listen));
    for (const [place, handle] of before) {
      // A socket whose file was removed is unreachable.
      if (wanted.has(place) && (place !== unix || existsSync(socket))) continue;
      handle.close();
      before.delete(place);
    }
    const bound = new Map<string, BoundSocket>();
    for (const [place, make] of wanted) {
      const handle = before.get(place) ?? (await make());
      before.set(place, handle);
      bound.set(place, handle);
    }
    this.bound = bound;
  }

  get descriptors(): number[] {
    return [...this.bound.values()].map(({ fd }) => fd);
  }

  /** Closes the sockets. Clients in the backlog are disconnected, and must reconnect after the node's next start. */
  close(): void {
    for (const handle of this.bound.values()) handle.close();
    this.bound.clear();
  }
}

async function bindTcp({ host, port }: { readonly host: string; readonly port: number }): Promise<BoundSocket> {
  try {
    return await bindPort({ host, port });
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    const message = `cannot serve NBD on ${host} port ${port}: ${code}`;
    throw new ArchipelagoError(isSystemError(error, 'EADDRINUSE') ? 'in-use' : 'io-error', message, {
      hint: 'change nbd.listen in node.toml',
      cause: error,
    });
  }
}
