/** The NBD server: accepts clients on a Unix socket or TCP port and serves them devices from a directory. */
import { createServer, type Server, type Socket } from 'node:net';
import {
  ArchipelagoError,
  type Clock,
  type Log,
  type Metrics,
  noMetrics,
  Turns,
  tcpAddress,
  type VolumeId,
} from '../../base/index.ts';
import type { DeviceDirectory } from '../../volume/index.ts';
import { bindUnixSocket } from '../sockets/unix-socket.ts';
import { adopt, handleOf, type SocketHandle } from './adopt.ts';
import { BufferPool } from './buffers.ts';
import { Connection, type MovingClient, type NbdClient, type TakeClient } from './connection.ts';
import { SilentClients } from './silent-clients.ts';
import type { TransmissionLimits } from './transmission.ts';

const MIB = 1024 * 1024;
const MAX_FREE_BUFFER_BYTES = 32 * MIB;
/**
 * All clients of a node that died come at once. The kernel cuts this down to `net.core.somaxconn`, and refuses those
 * beyond.
 */
const BACKLOG = 65_535;

/** `fd`: a socket that another process has bound, and keeps when this one ends. */
export type NbdAddress =
  | { readonly path: string }
  | { readonly host: string; readonly port: number }
  | { readonly fd: number };

export interface NbdServerOptions {
  readonly directory: DeviceDirectory;
  readonly log: Log;
  readonly metrics?: Metrics;
  /** Clients on a Unix socket are called by this and a number. */
  readonly name?: string;
  /** Until `begin`, who connects waits. */
  readonly waits?: boolean;
  readonly maxConnections?: number;
  /** What one connection may have under way. */
  readonly limits?: Partial<TransmissionLimits>;
  /**
   * With a clock, clients that do not finish their handshake in time are sent away, and so are those on TCP whose host
   * has vanished.
   */
  readonly clock?: Clock;
  readonly handshakeTimeoutMs?: number;
  /** How long changes of a host's device wait for room in the store. */
  readonly ioTimeoutMs?: number;
  /**
   * Runs a callback at the end of the turn; `setImmediate` gathers more replies into one write than the default,
   * `process.nextTick`.
   */
  readonly defer?: (callback: () => void) => void;
}

export class NbdServer {
  private readonly server: Server;
  private readonly options: NbdServerOptions;
  private readonly pool = new BufferPool(MAX_FREE_BUFFER_BYTES);
  private readonly connections = new Set<Connection>();
  private readonly limits: TransmissionLimits;
  private readonly shared = { heldBytes: 0 };
  private readonly handshakes = new Turns();
  private nextConnection = 1;
  private whenEmpty: (() => void) | null = null;
  private readonly silent: SilentClients | null;
  /** Who has connected before `begin`; null from then on. */
  private early: Socket[] | null;

  /** Use `listen`. */
  private constructor(options: NbdServerOptions) {
    this.options = options;
    this.limits = { maxRequests: 256, maxBytes: 64 * MIB, maxSharedBytes: 256 * MIB, ...options.limits };
    this.silent = options.clock ? new SilentClients(options.clock, options.log) : null;
    this.early = options.waits === true ? [] : null;
    this.server = createServer({ pauseOnConnect: true }, (socket) => this.accept(socket));
  }

  /** Starts to serve. A socket file that nobody listens on any more is replaced. */
  static async listen(address: NbdAddress, options: NbdServerOptions): Promise<NbdServer> {
    const server = new NbdServer(options);
    if ('path' in address) await bindUnixSocket(address.path, () => server.bind(address));
    else await server.bind(address).catch((error: unknown) => Promise.reject(refused(error, address)));
    server.server.on('error', (error) =>
      options.log.error({ reason: error.message }, 'accepting an NBD client failed'),
    );
    return server;
  }

  /** Clients in the transmission phase. */
  get clients(): number {
    let count = 0;
    for (const connection of this.connections) if (connection.attached) count++;
    return count;
  }

  /** Those that have this volume or snapshot attached, or wait for it. */
  clientsOf(volume: { readonly id: VolumeId; readonly name: string }): NbdClient[] {
    return [...this.connections].filter((connection) => connection.uses(volume));
  }

  /** Volumes may have other sizes than before. */
  lookAtSizes(): void {
    for (const connection of this.connections) connection.lookAtSize();
  }

  /** Buffers that connections have; none when no client is left. */
  get buffersInUse(): number {
    return this.pool.taken;
  }

  /** The TCP port, chosen by the system if 0 was asked for; null for a Unix socket. */
  get port(): number | null {
    const address = this.server.address();
    return address === null || typeof address === 'string' ? null : address.port;
  }

  /**
   * Stops accepting, lets the requests under way end and their replies leave, closes all sockets and devices. When
   * `signal` aborts, the sockets are closed at once; what the devices have is still waited for.
   */
  async close(options: { signal?: AbortSignal } = {}): Promise<void> {
    this.stopAccepting();
    for (const connection of this.connections) connection.stop();
    await this.emptied(options.signal, (connection) => connection.destroy());
  }

  /**
   * Stops accepting, and gives each client away when it has its answers. When `signal` aborts, all leave at once, and
   * what has no answer goes along. Resolves when nobody is left; a device may still work for who has gone with
   * something unanswered.
   */
  async leave(next: TakeClient, signal: AbortSignal): Promise<void> {
    this.stopAccepting();
    for (const connection of this.connections) connection.leave(next);
    const left = this.emptied(signal, (connection) => connection.leaveNow());
    // Heard after it: all have been given away by then.
    const hurried = new Promise<void>((resolve) => signal.addEventListener('abort', () => resolve(), { once: true }));
    await Promise.race([left, hurried]);
  }

  private stopAccepting(): void {
    this.server.close();
    for (const socket of this.early ?? []) socket.destroy();
  }

  private async emptied(signal: AbortSignal | undefined, hurry: (connection: Connection) => void): Promise<void> {
    if (this.connections.size === 0) return;
    const hurryAll = (): void => {
      for (const connection of this.connections) hurry(connection);
    };
    if (signal?.aborted === true) hurryAll();
    else signal?.addEventListener('abort', hurryAll, { once: true });
    await new Promise<void>((resolve) => {
      this.whenEmpty = resolve;
    });
    signal?.removeEventListener('abort', hurryAll);
  }

  private bind(address: NbdAddress): Promise<void> {
    return new Promise((resolve, reject) => {
      this.server.once('error', reject);
      // Beside `fd`, Node takes the backlog as an argument only.
      this.server.listen(address, BACKLOG, () => {
        this.server.removeListener('error', reject);
        resolve();
      });
    });
  }

  /** The directory knows its volumes. */
  begin(): void {
    const early = this.early ?? [];
    this.early = null;
    for (const socket of early) this.accept(socket);
  }

  /**
   * Goes on with a client that another process has given away. Its name stays, and no other client gets it. Throws as
   * `reattach`.
   */
  take(client: MovingClient, handle: SocketHandle): void {
    const device = this.options.directory.reattach(client.attachment);
    const number = client.address.startsWith(`${this.options.name}/`) ? Number(client.address.split('/').at(-1)) : 0;
    this.nextConnection = Math.max(this.nextConnection, number + 1);
    this.connect(client.address, number > 0 ? null : handle).goOnWith(client, handle, device);
  }

  private accept(accepted: Socket): void {
    const { log } = this.options;
    const maxConnections = this.options.maxConnections ?? 1024;
    if (this.connections.size + (this.early?.length ?? 0) >= maxConnections) {
      log.warn({ maxConnections }, 'refused an NBD client: too many are connected');
      accepted.destroy();
      return;
    }
    if (this.early !== null) {
      this.early.push(accepted);
      return;
    }
    const { remoteAddress, remotePort } = accepted;
    const address =
      remoteAddress === undefined
        ? `${this.options.name ?? 'unix'}/${this.nextConnection++}`
        : tcpAddress(remoteAddress, remotePort ?? 0);
    const connection = this.connect(address, remoteAddress === undefined ? null : handleOf(accepted));
    connection.open(adopt(accepted, connection));
  }

  /** `tcp`: the client's host may vanish. */
  private connect(address: string, tcp: SocketHandle | null): Connection {
    const { directory, log, clock } = this.options;
    const connection = new Connection({
      address,
      directory,
      log: log.child({ client: address }),
      pool: this.pool,
      limits: this.limits,
      shared: this.shared,
      turns: this.handshakes,
      defer: this.options.defer ?? process.nextTick,
      clock: clock ?? null,
      handshakeTimeoutMs: this.options.handshakeTimeoutMs ?? 30_000,
      ioTimeoutMs: this.options.ioTimeoutMs ?? 0,
      closed: (closed) => {
        unwatch?.();
        this.forget(closed);
      },
    });
    const unwatch = tcp === null ? null : this.silent?.watch(tcp, () => connection.disconnect());
    this.connections.add(connection);
    this.gauge().set(this.connections.size);
    return connection;
  }

  private forget(connection: Connection): void {
    this.connections.delete(connection);
    this.gauge().set(this.connections.size);
    if (this.connections.size === 0) this.whenEmpty?.();
  }

  private gauge() {
    return (this.options.metrics ?? noMetrics).gauge('archipelago_nbd_connections', 'NBD clients that are connected');
  }
}

function refused(error: unknown, address: object): ArchipelagoError {
  const where = Object.values(address).join(':');
  if ((error as NodeJS.ErrnoException).code !== 'EADDRINUSE')
    return ArchipelagoError.from(error, `cannot serve NBD on ${where}`);
  return new ArchipelagoError('in-use', `cannot serve NBD on ${where}: the address is in use`, { cause: error });
}
