/**
 * The NBD server: accepts clients on a Unix socket or a TCP port, and serves them the devices of a `DeviceDirectory`.
 */
import { createServer, type Server, type Socket } from 'node:net';
import {
  ArchipelagoError,
  type Clock,
  isSystemError,
  type Log,
  Turns,
  tcpAddress,
  type VolumeId,
} from '../../base/index.ts';
import type { MutualTlsFiles } from '../../sockets/certificates.ts';
import { bindUnixSocket, type SocketAccess } from '../../sockets/unix-socket.ts';
import type { DeviceDirectory } from '../../volume/index.ts';
import { adopt, handleOf, listen, type SocketHandle } from './adopt.ts';
import { NbdBufferPool } from './buffers.ts';
import { ClientExports, type ExportRegistry } from './client-exports.ts';
import {
  type AttachedClient,
  Connection,
  type DeviceWait,
  type MovingClient,
  type TakeClient,
  type WritingDevice,
} from './connection.ts';
import { isRescueExport } from './export-names.ts';
import { TlsGate } from './tls-gate.ts';
import type { TransmissionLimits } from './transmission.ts';
import { UnresponsiveClients } from './unresponsive-clients.ts';

const MIB = 1024 * 1024;
const MAX_FREE_BUFFER_BYTES = 32 * MIB;
/**
 * All clients of a dead node reconnect at once. The kernel caps this at `net.core.somaxconn`, and refuses further
 * connections.
 */
const BACKLOG = 65_535;
const MAX_CONNECTIONS = 1024;
const HANDSHAKE_TIMEOUT_MS = 30_000;

/** `fd` is a listening socket that another process has bound, and keeps open when this process exits. */
export type NbdAddress =
  | { readonly path: string }
  | { readonly host: string; readonly port: number }
  | { readonly fd: number };

export interface NbdServerOptions {
  readonly directory: DeviceDirectory;
  /** Without it, there are no bitmaps and no grants. */
  readonly registry?: ExportRegistry;
  /** If set, every client must start TLS, and can access only what is granted to its certificate. TCP only. */
  readonly tls?: MutualTlsFiles | null;
  /** The permissions of a Unix socket that the server creates. By default, its owner and group can connect. */
  readonly access?: SocketAccess;
  readonly log: Log;
  /** Returns the process at the other end of a Unix socket, or null. */
  readonly peerPid?: (fd: number) => number | null;
  /** The prefix of the addresses of Unix socket clients, which is followed by a number. */
  readonly name?: string;
  /** If true, clients that connect wait until `begin` is called. */
  readonly waits?: boolean;
  readonly maxConnections?: number;
  /** The limits on what one connection may have in flight. */
  readonly limits?: Partial<TransmissionLimits>;
  /**
   * With a clock, the server disconnects clients whose handshake times out, and TCP clients whose host is unreachable.
   */
  readonly clock?: Clock;
  readonly handshakeTimeoutMs?: number;
}

export class NbdServer {
  private readonly server: Server;
  private readonly options: NbdServerOptions;
  private readonly pool = new NbdBufferPool(MAX_FREE_BUFFER_BYTES);
  private readonly connections = new Set<Connection>();
  private readonly limits: TransmissionLimits;
  private readonly shared = { heldBytes: 0 };
  private readonly handshakes = new Turns();
  private nextConnection = 1;
  private whenEmpty: (() => void) | null = null;
  private readonly unresponsive: UnresponsiveClients | null;
  private readonly gate: TlsGate | null;
  /** The clients that connected before `begin`; null after it. */
  private early: Socket[] | null;

  /** Use `listen`. */
  private constructor(options: NbdServerOptions) {
    this.options = options;
    this.limits = { maxRequests: 256, maxBytes: 64 * MIB, maxSharedBytes: 256 * MIB, ...options.limits };
    this.unresponsive = options.clock ? new UnresponsiveClients(options.clock, options.log) : null;
    this.early = options.waits === true ? [] : null;
    this.server = createServer({ pauseOnConnect: true }, (socket) => this.accept(socket));
    const { tls: files, log, clock = null, maxConnections = MAX_CONNECTIONS } = options;
    const timeoutMs = options.handshakeTimeoutMs ?? HANDSHAKE_TIMEOUT_MS;
    this.gate = files ? new TlsGate(this.server, { files, maxConnections, timeoutMs, clock, log }) : null;
  }

  /** Starts listening. A stale socket file without a listener is replaced. */
  static async listen(address: NbdAddress, options: NbdServerOptions): Promise<NbdServer> {
    const server = new NbdServer(options);
    if ('path' in address) await bindUnixSocket(address.path, () => server.bind(address), options.access);
    else await server.bind(address).catch((error: unknown) => Promise.reject(listenError(error, address)));
    server.server.on('error', (error) =>
      options.log.error({ reason: error.message }, 'accepting an NBD client failed'),
    );
    return server;
  }

  /** The number of clients in the transmission phase. */
  get clients(): number {
    let count = 0;
    for (const connection of this.connections) if (connection.attached) count++;
    return count;
  }

  /** Returns the clients that are attached or attaching to this volume or snapshot. */
  clientsOf(volume: { readonly id: VolumeId; readonly name: string }): AttachedClient[] {
    return [...this.connections].filter((connection) => connection.uses(volume));
  }

  writingDevices(id: VolumeId): WritingDevice[] {
    return [...this.connections].flatMap((connection) => connection.writingDevice(id) ?? []);
  }

  deviceWaits(): DeviceWait[] {
    return [...this.connections].flatMap(({ deviceWait }) => deviceWait ?? []);
  }

  /** Must be called when the size of a volume may have changed. */
  checkSizes(): void {
    for (const connection of this.connections) connection.checkSize();
  }

  /** Must be called when a grant may have ended. */
  checkAccess(): void {
    if (this.gate !== null) for (const connection of this.connections) connection.checkAccess();
  }

  /** The number of buffers that connections hold; 0 when no client is left. */
  get buffersInUse(): number {
    return this.pool.taken;
  }

  /** The TCP port, which the kernel chose if 0 was requested. Null for a Unix socket. */
  get port(): number | null {
    const address = this.server.address();
    return address === null || typeof address === 'string' ? null : address.port;
  }

  /**
   * Stops accepting, completes the requests in flight, sends their replies, and closes all sockets and devices. If
   * `signal` aborts, the sockets are closed immediately, but device I/O in flight is still awaited.
   */
  async close(options: { signal?: AbortSignal } = {}): Promise<void> {
    this.stopAccepting();
    for (const connection of this.connections) connection.stop();
    await this.waitUntilEmpty(options.signal, (connection) => connection.destroy());
  }

  /**
   * Stops accepting, and hands each client over once it has all its replies. If `signal` aborts, all clients are handed
   * over immediately, together with their outstanding requests. Resolves when no client is left; a device may then
   * still be working on such a request.
   */
  async leave(next: TakeClient, signal: AbortSignal): Promise<void> {
    this.stopAccepting();
    for (const connection of this.connections) connection.leave(next);
    const left = this.waitUntilEmpty(signal, (connection) => connection.leaveNow());
    // This listener runs after the one in `emptied`, so all clients have been handed over by then.
    const hurried = new Promise<void>((resolve) => signal.addEventListener('abort', () => resolve(), { once: true }));
    await Promise.race([left, hurried]);
  }

  private stopAccepting(): void {
    this.server.close();
    this.gate?.close();
    for (const socket of this.early ?? []) socket.destroy();
  }

  private async waitUntilEmpty(
    signal: AbortSignal | undefined,
    hurry: (connection: Connection) => void,
  ): Promise<void> {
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
      // With `fd`, Node accepts the backlog only as a separate argument.
      this.server.listen(address, BACKLOG, () => {
        this.server.removeListener('error', reject);
        resolve();
      });
    });
  }

  /** Starts serving the clients that have waited. The directory must have loaded its volumes. */
  begin(): void {
    const early = this.early ?? [];
    this.early = null;
    for (const socket of early) this.accept(socket);
  }

  /**
   * Resumes a client that another process has handed over. The client keeps its address, which is not assigned to any
   * other. Throws as `reattach` does.
   */
  take(client: MovingClient, handle: SocketHandle): void {
    const device = this.options.directory.reattach(client.attachment);
    if (isRescueExport(client.exportName)) device.beginRescue?.();
    const number = client.address.startsWith(`${this.options.name}/`) ? Number(client.address.split('/').at(-1)) : 0;
    this.nextConnection = Math.max(this.nextConnection, number + 1);
    this.connect(client.address, handle, number > 0).resumeClient(client, handle, device);
  }

  private accept(accepted: Socket): void {
    const { log } = this.options;
    const maxConnections = this.options.maxConnections ?? MAX_CONNECTIONS;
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
    const handle = handleOf(accepted);
    if (this.gate === null) {
      const connection = this.connect(address, handle, remoteAddress === undefined);
      connection.open(adopt(accepted, connection));
      return;
    }
    void this.gate.admit(accepted, address).then((client) => {
      if (client === null || client.socket.destroyed) return;
      const connection = this.connect(address, handle, false, client.name);
      connection.open(listen(client.socket, connection), client.flags);
    });
  }

  /** `isLocal` is true on a Unix socket. `certificate` is a TLS client's name. */
  private connect(
    address: string,
    handle: SocketHandle | null,
    isLocal: boolean,
    certificate: string | null = null,
  ): Connection {
    const { directory, registry, log, clock, peerPid } = this.options;
    const peer = { address, isLocal, pid: (isLocal && peerPid?.(handle?.fd ?? -1)) || null };
    const connection = new Connection({
      address,
      exports: new ClientExports(directory, registry, certificate, peer),
      log: log.child({ client: address, ...(certificate !== null && { certificate }) }),
      pool: this.pool,
      limits: this.limits,
      shared: this.shared,
      turns: this.handshakes,
      defer: setImmediate,
      clock: clock ?? null,
      handshakeTimeoutMs: this.options.handshakeTimeoutMs ?? HANDSHAKE_TIMEOUT_MS,
      closed: (closed) => {
        unwatch?.();
        this.forget(closed);
      },
    });
    const unwatch = isLocal || handle === null ? null : this.unresponsive?.watch(handle, () => connection.disconnect());
    this.connections.add(connection);
    return connection;
  }

  private forget(connection: Connection): void {
    this.connections.delete(connection);
    if (this.connections.size === 0) this.whenEmpty?.();
  }
}

function listenError(error: unknown, address: object): ArchipelagoError {
  const where = Object.values(address).join(':');
  if (!isSystemError(error, 'EADDRINUSE')) return ArchipelagoError.from(error, `cannot serve NBD on ${where}`);
  return new ArchipelagoError('in-use', `cannot serve NBD on ${where}: the address is in use`, { cause: error });
}
