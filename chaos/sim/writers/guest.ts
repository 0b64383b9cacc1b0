/**
 * A client of the volume, which behaves like QEMU: it reads sector 0 at its start, reconnects to its node when it has a
 * request, and resends the requests of a lost connection.
 */
import { type ArchipelagoError, EMPTY, type Prng } from '../../../src/base/index.ts';
import { IO_FLUSH, IO_READ, IO_WRITE, IO_ZERO } from '../../../src/volume/device.ts';
import { SECTOR_BYTES } from '../../checkers/never-torn-nor-foreign.ts';
import { BLOCK_BYTES } from '../ownership/cluster.ts';
import { sectorOf } from '../ownership/ledger.ts';
import type { SimNode } from '../ownership/randomized/node.ts';
import { Connection, type Request } from './node-clients.ts';
import { zeroedBytesOf } from './oracle.ts';
import type { WritersSimulation } from './simulation.ts';

const RECONNECT_MS = 100;
const USED_BLOCKS = 3;
const USED_SECTORS = 3;
const FLUSH: Request = { kind: IO_FLUSH, offset: 0, length: 0, data: EMPTY, fua: false, isDiscard: false };

export const TRANSPORTS = ['process', 'tcp', 'device', 'mount'] as const;
export type Transport = (typeof TRANSPORTS)[number];

export interface GuestOptions {
  /** Counts the guests of a run, from 1. */
  readonly number: number;
  readonly node: SimNode;
  readonly transport: Transport;
  /** Identifies the host of a TCP client. Running guests never share one. */
  readonly host: number;
}

export class Guest {
  readonly options: GuestOptions;
  hasExited = false;
  /** A change has failed because of the one-writer rule. */
  isRefused = false;
  /** The number of requests without a response. */
  inFlight = 0;
  private isRunning = false;
  private quietUntilMs = 0;
  private readonly sim: WritersSimulation;
  private readonly random: Prng;
  private readonly connections: (Connection | null)[];

  constructor(sim: WritersSimulation, options: GuestOptions, random: Prng) {
    this.sim = sim;
    this.options = options;
    this.random = random;
    this.connections = options.transport !== 'tcp' && random.chance(0.3) ? [null, null] : [null];
    if (options.transport === 'process') sim.machineOf(options.node).pids.add(options.number);
  }

  async start(): Promise<void> {
    await this.request({ ...FLUSH, kind: IO_READ, length: SECTOR_BYTES });
  }

  /** Sends random requests, with quiet periods. `changes` is their share of writes and zeroing. */
  run(changes: number): void {
    this.isRunning = true;
    const { random, sim } = this;
    const { thinkMs, depth } = sim.setting.guests;
    const next = () => {
      if (this.hasExited || sim.isEnding) return;
      if (this.isRunning && this.inFlight < depth && sim.scheduler.nowMs >= this.quietUntilMs) this.step(changes);
      sim.scheduler.in(2 * thinkMs * random.unit(), next);
    };
    next();
  }

  /** Stops or continues the random requests. */
  setRunning(isRunning: boolean): void {
    this.isRunning = isRunning;
  }

  /** Resolves to true if the flush has succeeded. */
  flush(): Promise<boolean> {
    return this.request(FLUSH);
  }

  read(): Promise<boolean> {
    return this.request({ ...FLUSH, kind: IO_READ, offset: this.drawOffset(), length: SECTOR_BYTES });
  }

  write(): Promise<boolean> {
    const offset = this.drawOffset();
    const data = sectorOf(this.sim.oracle.nextWrite(this), offset / SECTOR_BYTES);
    return this.request({
      ...FLUSH,
      kind: IO_WRITE,
      offset,
      length: SECTOR_BYTES,
      data,
      fua: this.random.chance(0.05),
    });
  }

  /** The sockets of a crashed process are closed too, but without NBD_CMD_DISC. */
  exit(how: 'quits' | 'crashes' | 'vanishes'): void {
    this.hasExited = true;
    this.sim.machineOf(this.options.node).pids.delete(this.options.number);
    const departure = { isVoluntary: how !== 'vanishes', hasSentDisconnect: how === 'quits', hasWritten: true };
    for (const connection of this.connections) connection?.close(departure);
  }

  /** True until the node has released all connections. */
  get isAttached(): boolean {
    return this.connections.some((connection) => connection?.isReleased === false);
  }

  hasId(id: number): boolean {
    return this.connections.some((connection) => connection?.logged?.client.saved.id === id);
  }

  loseConnections(): void {
    for (const connection of this.connections) connection?.break();
  }

  private step(changes: number): void {
    const { random, sim } = this;
    const isQuiet = random.chance(0.04);
    if (isQuiet) this.quietUntilMs = sim.scheduler.nowMs + 2_000 * random.unit();
    if (random.chance(isQuiet ? 0.5 : 0.04)) void this.flush();
    else if (!random.chance(changes)) void this.read();
    else if (random.chance(0.8)) void this.write();
    else {
      const isWhole = random.chance(0.3);
      const offset = isWhole ? BLOCK_BYTES * (1 + random.below(USED_BLOCKS)) : this.drawOffset();
      const length = zeroedBytesOf(this) + (isWhole ? BLOCK_BYTES : 0);
      void this.request({ ...FLUSH, kind: IO_ZERO, offset, length, isDiscard: random.chance(0.5) });
    }
  }

  /** Avoids the first block, because a read of sector 0 stands for a start. */
  private drawOffset(): number {
    return BLOCK_BYTES * (1 + this.random.below(USED_BLOCKS)) + SECTOR_BYTES * this.random.below(USED_SECTORS);
  }

  private async request(template: Request): Promise<boolean> {
    const { sim } = this;
    const slot = this.random.below(this.connections.length);
    this.inFlight++;
    let error: ArchipelagoError | null | 'lost' = 'lost';
    while (error === 'lost' && !this.hasExited) {
      const connection = await this.connect(slot);
      const request = template.kind === IO_READ ? { ...template, data: new Uint8Array(template.length) } : template;
      const responded = sim.oracle.sent(this, request);
      const response = await connection?.send(request);
      error = response === undefined ? 'lost' : response;
      if (error !== 'lost') responded(error);
    }
    this.inFlight--;
    return error === null;
  }

  private async connect(slot: number): Promise<Connection | null> {
    const { sim, connections } = this;
    const { number, node, transport, host } = this.options;
    while (connections[slot]?.hasEnded !== false) {
      await sim.sleep(connections[slot] === null ? 1 : RECONNECT_MS * this.random.unit());
      if (this.hasExited) return null;
      const before = connections[slot];
      // A TCP connection continues only one that the node has released.
      const isBlocked = before != null && (transport === 'tcp' ? !before.isReleased : !before.hasEnded);
      const clients = sim.clientsOf(node);
      if (isBlocked) continue;
      if (clients === null) await sim.sleep(RECONNECT_MS);
      else {
        const isLocal = transport !== 'tcp';
        const address = isLocal ? `socket ${number}` : `10.0.0.${host}:${1024 + this.random.below(60_000)}`;
        const isDevice = transport === 'device' || transport === 'mount';
        connections[slot] = new Connection(clients, {
          peer: { address, isLocal, pid: transport === 'process' ? number : null },
          certificate: null,
          exportName: isDevice ? `device/v////${transport}-${number}` : 'v',
          isReadOnly: false,
          isResumed: false,
        });
      }
    }
    const connection = connections[slot];
    await connection.ready;
    return connection;
  }
}
