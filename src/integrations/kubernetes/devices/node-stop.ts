/**
 * Orders the stop of a host's node after the unmount of its volumes. The node stays connected to a socket of the pod of
 * the device helpers, which alone can see whether the host is shutting down.
 *
 * - After a signal, the node sends a byte to ask whether it may stop.
 * - The pod sends a byte when the node must stop: at once during an upgrade, and after the unmount during a shutdown.
 * - The connection ends when the node has exited. A node without a connection does not wait.
 */
import { addAbortListener, once } from 'node:events';
import { connect, createServer, type Socket } from 'node:net';
import { type Clock, pause } from '../../../base/index.ts';
import { listenOnUnixSocket } from '../../../sockets/unix-socket.ts';

const RECONNECT_MS = 1_000;

/** The node's side. Resolves to the cause of the stop. */
export async function waitForStop(socketPath: string, signal: Promise<string>, clock: Clock): Promise<string> {
  const signalled = new AbortController();
  void signal.then((name) => signalled.abort(name));
  while (!(await receivesStop(socketPath, signalled.signal)) && !signalled.signal.aborted)
    await pause(clock, RECONNECT_MS, signalled.signal);
  return signalled.signal.reason ?? 'the shutdown of the host';
}

function receivesStop(socketPath: string, signalled: AbortSignal): Promise<boolean> {
  const socket = connect(socketPath);
  const listener = addAbortListener(signalled, () => socket.write('?'));
  return new Promise<boolean>((resolve) => {
    socket.on('data', () => resolve(true)).on('close', () => resolve(false));
    // `close` follows.
    socket.on('error', () => undefined);
  }).finally(() => listener[Symbol.dispose]());
}

/** The side of the pod. */
export class NodeStop {
  private readonly nodes = new Set<Socket>();
  private readonly whenSafe: () => Promise<void>;

  /** `whenSafe` resolves when a node that has received a signal may stop. It must not reject. */
  constructor(whenSafe: () => Promise<void>) {
    this.whenSafe = whenSafe;
  }

  listen(socketPath: string, group: string): Promise<void> {
    const server = createServer((socket) => {
      this.nodes.add(socket);
      socket.on('close', () => this.nodes.delete(socket)).on('error', () => undefined);
      socket.once('data', () => void this.whenSafe().then(() => socket.write('!')));
    });
    return listenOnUnixSocket(server, socketPath, { group, mode: 0o660 });
  }

  /** Resolves when the node has exited. */
  async stopNode(): Promise<void> {
    for (const socket of this.nodes) socket.write('!');
    await Promise.allSettled([...this.nodes].map((socket) => once(socket, 'close')));
  }
}
