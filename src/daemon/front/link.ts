/** The control process's client for the front of its node. */
import { createConnection } from 'node:net';
import { join } from 'node:path';
import { ArchipelagoError, type Clock, type Log, retryUntil } from '../../base/index.ts';
import { LinePort } from '../../rpc/index.ts';
import type { NodeConfig } from '../config.ts';
import { Front } from './front.ts';
import { FRONT_SOCKET, type FrontRequest, type FrontResponse, type Launch, type NbdEndpoints } from './messages.ts';

const POLL_MS = 50;
/** How long a node waits for an expected front. */
const FRONT_TIMEOUT_MS = 30_000;

export interface FrontLinkOptions {
  readonly config: Pick<NodeConfig, 'dataDirectory'>;
  /** True if a separate front is running or about to start. */
  readonly expected: boolean;
  readonly clock: Clock;
  readonly log: Log;
}

export class FrontLink {
  /** From the front's last response. Null if it has refused a connection since. */
  pid: number | null = null;
  private readonly socketPath: string;
  /** The front that runs inside this process, if there is no separate one. */
  private readonly own: Front | null;

  private constructor(socketPath: string, own: Front | null) {
    this.socketPath = socketPath;
    this.own = own;
  }

  /** Connects to the running front, or starts one inside this process. */
  static async open({ config, expected, clock, log }: FrontLinkOptions): Promise<FrontLink> {
    const socketPath = join(config.dataDirectory, FRONT_SOCKET);
    const retry = { clock, timeoutMs: expected ? FRONT_TIMEOUT_MS : 0, intervalMs: POLL_MS };
    if (await retryUntil(retry, () => isListening(socketPath))) return new FrontLink(socketPath, null);
    if (expected) throw noFront(socketPath);
    return new FrontLink(socketPath, await Front.start({ socketPath, clock, log, end: null }));
  }

  /** True if client connections can outlive this process. */
  get outlives(): boolean {
    return this.own === null;
  }

  /** Binds the NBD sockets, unless they are bound already. */
  async listen(nbd: NbdEndpoints): Promise<void> {
    const { pid, port } = await sendRequest(this.socketPath, { listen: nbd });
    port.close();
    this.pid = pid;
  }

  /** Resolves to null for a front before 0.5.0, and rejects if there is none. It has no timeout. */
  async version(): Promise<string | null> {
    try {
      const { pid, port, version = null } = await sendRequest(this.socketPath, { version: true });
      port.close();
      this.pid = pid;
      return version;
    } catch (error) {
      if (error instanceof ArchipelagoError && error.code === 'unsupported-version') return null;
      this.pid = null;
      throw error;
    }
  }

  /** Starts a data process, and resolves to its pid and port. The process sends nothing before its first request. */
  launch(launch: Launch): Promise<{ pid: number; port: LinePort }> {
    return sendRequest(this.socketPath, { launch });
  }

  close(): void {
    this.own?.close();
  }
}

/** Returns true if the node has a front, either separate or inside its control process. */
export function hasFront(dataDirectory: string): Promise<boolean> {
  return isListening(join(dataDirectory, FRONT_SOCKET));
}

/** Stops the front of a stopped node. Resolves to its pid, or to null if there is no front. */
export async function endFront(dataDirectory: string): Promise<number | null> {
  if (!(await hasFront(dataDirectory))) return null;
  const { pid, port } = await sendRequest(join(dataDirectory, FRONT_SOCKET), { end: true });
  port.close();
  return pid;
}

function sendRequest(
  socketPath: string,
  request: FrontRequest,
): Promise<{ pid: number; version?: string; port: LinePort }> {
  return new Promise((resolve, reject) => {
    const port = new LinePort(createConnection(socketPath));
    port.send(request);
    port.once('disconnect', () => reject(noFront(socketPath)));
    port.once('message', (message) => {
      const response = message as FrontResponse;
      if ('error' in response) reject(ArchipelagoError.fromBody(response.error));
      else resolve({ ...response, port });
    });
  });
}

function isListening(socketPath: string): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = createConnection(socketPath);
    socket.once('connect', () => resolve(true)).once('error', () => resolve(false));
    socket.once('connect', () => socket.destroy());
  });
}

function noFront(socketPath: string): ArchipelagoError {
  return new ArchipelagoError('unavailable', `no front is listening on ${socketPath}`, {
    hint: 'start `archipelago node front` with the same configuration',
  });
}
