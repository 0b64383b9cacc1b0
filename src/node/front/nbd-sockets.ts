/**
 * The sockets that NBD clients connect to. This process binds and keeps them, and each data process accepts from them
 * in its turn: who connects while there is none waits in the kernel's queue for the next one, and is not refused.
 *
 * Node has no documented way to have a socket without accepting from it. Its own cluster module uses the function that
 * is used here.
 */
import { lookup } from 'node:dns/promises';
import { existsSync } from 'node:fs';
import net from 'node:net';
import { getSystemErrorName } from 'node:util';
import { ArchipelagoError } from '../../base/index.ts';
import { bindUnixSocket } from '../../gateway/sockets/unix-socket.ts';
import type { NbdPlaces } from './messages.ts';

interface BoundHandle {
  readonly fd: number;
  close(): void;
}

/** A negative errno where it cannot be bound. Port and family are -1 for a Unix socket. */
type CreateServerHandle = (address: string, port: number, family: number) => BoundHandle | number;

export class NbdSockets {
  /** By what they are bound to, in the order in which data processes inherit them: the Unix socket first. */
  private bound = new Map<string, BoundHandle>();

  /** Binds these and no others. Those that it has already stay as they are. */
  async bind({ socket, access, listen }: NbdPlaces): Promise<void> {
    const before = this.bound;
    // With another group or mode it is another one.
    const unix = `${socket} ${access.group} ${access.mode}`;
    const wanted = new Map<string, () => Promise<BoundHandle>>([
      [unix, () => bindUnixSocket(socket, async () => bind(socket, -1, -1), access)],
    ]);
    if (listen !== null) wanted.set(`${listen.host} port ${listen.port}`, () => bindTcp(listen));
    for (const [place, handle] of before) {
      // A file that was removed leads nobody here any more.
      if (wanted.has(place) && (place !== unix || existsSync(socket))) continue;
      handle.close();
      before.delete(place);
    }
    const bound = new Map<string, BoundHandle>();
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

  /** Whoever still waits is sent away, and comes back to the next start of the node. */
  close(): void {
    for (const handle of this.bound.values()) handle.close();
    this.bound.clear();
  }
}

async function bindTcp({ host, port }: { readonly host: string; readonly port: number }): Promise<BoundHandle> {
  try {
    const { address, family } = await lookup(host);
    return bind(address, port, family);
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    const message = `cannot serve NBD on ${host} port ${port}: ${code}`;
    throw new ArchipelagoError(code === 'EADDRINUSE' ? 'in-use' : 'io-error', message, {
      hint: 'change nbd.listen in node.toml',
      cause: error,
    });
  }
}

function bind(address: string, port: number, family: number): BoundHandle {
  const { _createServerHandle: create } = net as unknown as { _createServerHandle: CreateServerHandle };
  const handle = create(address, port, family);
  if (typeof handle !== 'number') return handle;
  throw Object.assign(new Error(`bind ${getSystemErrorName(handle)} ${address}`), { code: getSystemErrorName(handle) });
}
