/** The NBD side of a simulated data process: the production table of clients, and the connections of guests. */
import type { ArchipelagoError, Prng } from '../../../src/base/index.ts';
import type { Departure, LoggedConnection, NewConnection } from '../../../src/gateway/nbd/client-exports.ts';
import type { AttachedClient } from '../../../src/gateway/nbd/connection.ts';
import type { StoredClient } from '../../../src/services/nbd-clients/client-file.ts';
import { ClientTable } from '../../../src/services/nbd-clients/client-table.ts';
import { type Device, VolumeIo } from '../../../src/volume/device.ts';
import type { NbdClients } from '../ownership/randomized/data-process.ts';
import type { SimNode } from '../ownership/randomized/node.ts';

/** The latency of a guest's socket. */
const SOCKET_MS = 0.05;

export type Request = Pick<VolumeIo, 'kind' | 'offset' | 'length' | 'data' | 'fua' | 'isDiscard'>;
/** `lost` is for a request whose connection has ended. It may still take effect. */
export type Response = ArchipelagoError | null | 'lost';

/** What outlives the data processes of a node. */
export interface Machine {
  stored: readonly StoredClient[];
  readonly pids: Set<number>;
}

export class NodeClients implements NbdClients {
  readonly table: ClientTable;
  readonly node: SimNode;
  readonly connections = new Set<Connection>();

  constructor(node: SimNode, machine: Machine, random: Prng, saveMs: number) {
    const { dataHost } = node;
    this.node = node;
    this.table = new ClientTable({
      storage: {
        read: () => structuredClone(machine.stored),
        write: async (clients) => {
          const copy = structuredClone(clients);
          await new Promise<void>((resolve) => dataHost.in(saveMs, resolve));
          machine.stored = copy;
        },
      },
      processes: { exists: (pid) => machine.pids.has(pid), startOf: String, reconnectsByItself: () => true },
      recordOf: (id) => node.data?.volumes.recordById(id) ?? null,
      newId: () => 1 + random.next32() * 2 ** 16 + random.below(2 ** 16),
      onRefused: () => undefined,
      clock: dataHost.clock,
    });
  }

  attached(): AttachedClient[] {
    return [...this.connections].map((connection) => {
      const client = { address: connection.details.peer.address, disconnect: () => connection.break() };
      return client as AttachedClient;
    });
  }

  died(): void {
    for (const connection of this.connections) connection.died();
  }
}

class GuestIo extends VolumeIo {
  private readonly connection: Connection;
  readonly response = Promise.withResolvers<Response>();

  constructor(connection: Connection, request: Request) {
    super();
    this.connection = connection;
    Object.assign(this, request);
  }

  override done(error: ArchipelagoError | null): void {
    this.connection.completed(this, error);
  }

  override isAbandoned(): boolean {
    return this.connection.hasEnded;
  }
}

/** Like a production connection, it departs only after its last request has completed. */
export class Connection {
  readonly details: NewConnection;
  hasEnded = false;
  isReleased = false;
  logged: LoggedConnection | null = null;
  /** Resolves after the handshake, or when the connection has ended. */
  readonly ready: Promise<void>;
  private readonly handshake = Promise.withResolvers<void>();
  private readonly clients: NodeClients;
  private readonly inFlight = new Set<GuestIo>();
  private isAttaching = true;
  private device: Device | null = null;
  private departure: Departure = { isVoluntary: false, hasWritten: false };

  constructor(clients: NodeClients, details: NewConnection) {
    this.clients = clients;
    this.details = details;
    this.ready = this.handshake.promise;
    clients.connections.add(this);
    this.atNode(() => void this.attach());
  }

  send(request: Request): Promise<Response> {
    if (this.hasEnded) return Promise.resolve('lost');
    const io = new GuestIo(this, request);
    this.inFlight.add(io);
    this.atNode(() => (this.hasEnded ? io.done(null) : this.device?.submit(io)));
    return io.response.promise;
  }

  completed(io: GuestIo, error: ArchipelagoError | null): void {
    this.atNode(() => {
      this.inFlight.delete(io);
      io.response.resolve(error);
      this.release();
    });
  }

  /** Ends the connection against the will of its client. */
  break(): void {
    this.close(this.departure);
  }

  close(departure: Departure): void {
    if (this.hasEnded) return;
    this.departure = departure;
    this.end();
    this.atNode(() => this.release());
  }

  died(): void {
    this.end();
    this.isReleased = true;
  }

  private async attach(): Promise<void> {
    const { node, table } = this.clients;
    // The guest connects again if the volume has had no owner in time.
    this.device = (await node.data?.volumes.attach('v').catch(() => null)) ?? null;
    if (this.device === null) this.break();
    else {
      this.logged = table.connect(this.device.volumeId, this.details);
      await this.device.identify?.(this.logged);
    }
    this.isAttaching = false;
    this.handshake.resolve();
    this.release();
  }

  private end(): void {
    this.hasEnded = true;
    this.handshake.resolve();
    for (const { response } of this.inFlight) response.resolve('lost');
  }

  private release(): void {
    if (!this.hasEnded || this.isReleased || this.isAttaching || this.inFlight.size > 0) return;
    this.isReleased = true;
    this.clients.connections.delete(this);
    this.logged?.depart(this.departure);
    void this.device?.close();
  }

  private atNode(run: () => void): void {
    this.clients.node.dataHost.in(SOCKET_MS, run);
  }
}
