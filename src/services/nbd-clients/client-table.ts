/**
 * The clients of this node's volumes, for all export names. A client stays in the table until it closes its last
 * connection itself, so one that reconnects has the ticket that it had before (`volume/writers/rule.ts`).
 *
 * A client is a host device with its token, or a process on the Unix socket. Otherwise it is a single connection, which
 * continues a lost one of the same host and certificate unless it first reads sector 0, as a starting QEMU does.
 */
import { isDeepStrictEqual } from 'node:util';
import { type Clock, CoalescedRuns, hostOf, type VolumeId, withTimeout } from '../../base/index.ts';
import type { ClientLog, Departure, LoggedConnection, NewConnection } from '../../gateway/nbd/client-exports.ts';
import { deviceTokenIn, isHostDevice, isMountToken } from '../../gateway/nbd/export-names.ts';
import type { VolumeRecord } from '../../registry/index.ts';
import {
  Client,
  type ClientCounts,
  type KnownClients,
  UNKNOWN_POSITION,
  VOID_TICKET,
  type VolumeStats,
} from '../../volume/index.ts';
import type { ClientStorage, Identity, StoredClient } from './client-file.ts';
import { isAddressedBy } from './disconnects.ts';

/** The lost clients of one volume that are kept although their process is unknown. */
const MAX_LOST_CLIENTS = 64;
/** A guest must be served even if the node's own disk hangs. */
const SAVE_TIMEOUT_MS = 5000;

export interface Processes {
  exists(pid: number): boolean;
  /** Returns a value that tells processes with the same pid apart, or null. */
  startOf(pid: number): string | null;
  reconnectsByItself(pid: number): boolean;
}

export interface RefusedClient {
  readonly id: VolumeId;
  readonly address: string;
  readonly pid: number | null;
}

export interface ClientTableOptions {
  readonly storage: ClientStorage;
  readonly processes: Processes;
  readonly recordOf: (id: VolumeId) => VolumeRecord | null;
  /** Returns a positive number that no other client has, at any node. */
  readonly newId: () => number;
  /** Called once for each refused client. */
  readonly onRefused: (client: RefusedClient) => void;
  readonly clock: Clock;
}

interface Entry extends Omit<StoredClient, 'volume' | 'state'> {
  readonly volume: VolumeId;
  readonly client: Client;
  connections: number;
}

export class ClientTable implements ClientLog, KnownClients {
  private readonly options: ClientTableOptions;
  private readonly entries = new Map<VolumeId, Entry[]>();
  private readonly saves = new CoalescedRuns(() => this.options.storage.write(this.collect()));
  /** Connections that may yet continue a lost one. They are not kept, or the next one would continue them instead. */
  private readonly undecided = new WeakSet<Entry>();
  private state: 'new' | 'running' | 'stopping' = 'new';

  constructor(options: ClientTableOptions) {
    this.options = options;
  }

  /** Must be called once the volumes are loaded, and before any client is resumed or attaches. */
  begin(): void {
    const { storage, recordOf, clock } = this.options;
    const nowMs = clock.wallMs();
    for (const { state, volume, lostMs, ...stored } of storage.read()) {
      const client = new Client(state, UNKNOWN_POSITION);
      this.insert({ ...stored, volume: volume as VolumeId, client, lostMs: lostMs ?? nowMs, connections: 0 });
    }
    this.state = 'running';
    for (const id of this.entries.keys()) {
      const record = recordOf(id);
      if (record === null) this.remove(id);
      else this.update(record);
    }
  }

  /** Runs the step that closes or hands over all connections. They count as lost together, at the next start. */
  async stopWith(endConnections: () => Promise<unknown>): Promise<void> {
    if (this.state === 'running') this.state = 'stopping';
    await endConnections();
    await this.save();
  }

  /** Voids the tickets of the clients that a disconnect order addresses. With a new id, none of them is the writer. */
  update({ id, disconnected }: VolumeRecord): void {
    for (const entry of this.entries.get(id) ?? []) {
      if (disconnected === undefined || disconnected.count === entry.disconnects) continue;
      const { saved } = entry.client;
      if (saved.ticket !== null && entry.addresses.some((each) => isAddressedBy(disconnected, each, entry.disconnects)))
        Object.assign(saved, { id: this.options.newId(), ticket: VOID_TICKET });
      // A missed order may have addressed another client.
      if (entry.addresses.some((each) => isAddressedBy(disconnected, each, disconnected.count - 1)))
        entry.isDismissed = true;
      entry.disconnects = disconnected.count;
      void this.save();
    }
  }

  remove(id: VolumeId): void {
    if (this.entries.delete(id)) void this.save();
  }

  isProtected(volume: VolumeId, client: number): boolean {
    if (this.state === 'new') return true;
    const entry = this.entries.get(volume)?.find((each) => each.client.saved.id === client);
    if (entry === undefined) return false;
    const { identity, connections } = entry;
    // An unmounted device has no user of its own: Ganeti keeps one beside QEMU.
    if (identity.kind === 'device') return connections > 0 && isMountToken(identity.token);
    return connections > 0 || this.willReconnect(entry);
  }

  count(volume: VolumeId): ClientCounts {
    const attached = (this.entries.get(volume) ?? []).flatMap(({ client, connections }) =>
      connections > 0 ? client.saved : [],
    );
    const refusedClients = attached.filter(({ isRefused }) => isRefused).length;
    const writingClients = attached.filter(({ hasWritten }) => hasWritten).length;
    return { ...(refusedClients > 0 && { refusedClients }), ...(writingClients > 0 && { writingClients }) };
  }

  /** Returns an entry for each of the volumes to which a running guest will reconnect. */
  awaitedClients(ids: readonly VolumeId[] = []): VolumeStats[] {
    return ids.flatMap((id) => {
      const { identity } = this.entries.get(id)?.find((entry) => this.isAwaited(entry)) ?? {};
      if (identity?.kind !== 'process') return [];
      return { id, clients: 0, blocks: null, awaitsClients: true, awaitedPid: identity.pid };
    });
  }

  awaitedVolumes(): VolumeId[] {
    return this.awaitedClients([...this.entries.keys()]).map(({ id }) => id);
  }

  private isAwaited(entry: Entry): boolean {
    return entry.connections === 0 && !entry.isDismissed && this.willReconnect(entry);
  }

  connect(volume: VolumeId, details: NewConnection): LoggedConnection {
    const { address, pid } = details.peer;
    const identity = this.identify(details);
    this.prune(volume);
    const known = this.entriesOf(volume, identity);
    const isConnection = identity.kind === 'connection';
    const earlier = isConnection
      ? known.findLast((each) => details.isResumed && each.addresses.includes(address))
      : known[0];
    let entry = earlier ?? this.create(volume, identity, details);
    let mayContinue = isConnection && earlier === undefined;
    if (mayContinue) this.undecided.add(entry);
    this.join(entry, address);
    return {
      get client() {
        return entry.client;
      },
      isHostDevice: isHostDevice(details.exportName),
      begin: (readsStart) => {
        const lost = mayContinue && !readsStart ? this.lostConnections(volume, identity)[0] : undefined;
        mayContinue = false;
        if (lost === undefined && this.undecided.delete(entry)) void this.save();
        if (lost === undefined) return;
        this.delete(entry);
        entry = this.join(lost, address);
      },
      save: () => this.save(),
      refused: () => this.options.onRefused({ id: volume, address, pid }),
      depart: (departure) => {
        // QEMU reconnects for its last flush. It is then more likely the source of a migration than its target.
        const finished = mayContinue && departure.isVoluntary && departure.hasWritten;
        for (const lost of finished ? this.lastLost(volume, identity).slice(-1) : []) this.delete(lost);
        this.leave(entry, address, departure);
      },
    };
  }

  private identify({ exportName, certificate, peer }: NewConnection): Identity {
    const token = deviceTokenIn(exportName);
    if (token !== null) return { kind: 'device', token };
    if (peer.pid !== null) return { kind: 'process', pid: peer.pid, started: this.options.processes.startOf(peer.pid) };
    return { kind: 'connection', host: peer.isLocal ? null : hostOf(peer.address), certificate };
  }

  private create(volume: VolumeId, identity: Identity, { isResumed, isReadOnly }: NewConnection): Entry {
    const { resets = 0, disconnected } = this.options.recordOf(volume) ?? {};
    const client = new Client(
      { id: this.options.newId(), resets, ticket: null, mark: 'none', hasWritten: false, isRefused: false },
      isResumed || isReadOnly ? UNKNOWN_POSITION : null,
    );
    if (isReadOnly) client.countsReads = false;
    const disconnects = disconnected?.count ?? 0;
    return this.insert({ volume, identity, client, addresses: [], disconnects, lostMs: null, connections: 0 });
  }

  private join(entry: Entry, address: string): Entry {
    entry.addresses = entry.connections++ === 0 ? [address] : [...entry.addresses, address];
    entry.lostMs = null;
    entry.isDismissed = false;
    void this.save();
    return entry;
  }

  private leave(entry: Entry, address: string, { isVoluntary, hasSentDisconnect }: Departure): void {
    // The page cache of a device outlives its helper processes.
    const hasClosed = entry.identity.kind === 'device' ? hasSentDisconnect : isVoluntary;
    if (--entry.connections > 0) {
      if (hasClosed) entry.addresses = entry.addresses.filter((each) => each !== address);
      return;
    }
    if (hasClosed || this.undecided.has(entry)) this.delete(entry);
    else if (this.state === 'running') entry.lostMs = this.options.clock.wallMs();
    void this.save();
  }

  /** Returns the lost clients that a new connection may continue, the most likely one first. */
  private lostConnections(volume: VolumeId, identity: Identity): Entry[] {
    return this.entriesOf(volume, identity)
      .filter(({ connections }) => connections === 0)
      .sort((one, other) => (other.lostMs ?? 0) - (one.lostMs ?? 0) || compareTickets(other.client, one.client));
  }

  /** Returns those of the lost clients that were lost last, and together. */
  private lastLost(volume: VolumeId, identity: Identity): Entry[] {
    return this.lostConnections(volume, identity).filter(({ lostMs }, _, [first]) => lostMs === first?.lostMs);
  }

  private entriesOf(volume: VolumeId, identity: Identity): Entry[] {
    return (this.entries.get(volume) ?? []).filter((entry) => isDeepStrictEqual(entry.identity, identity));
  }

  private insert(entry: Entry): Entry {
    this.entries.set(entry.volume, [...(this.entries.get(entry.volume) ?? []), entry]);
    return entry;
  }

  private delete(entry: Entry): void {
    const rest = this.entries.get(entry.volume)?.filter((each) => each !== entry) ?? [];
    if (rest.length > 0) this.entries.set(entry.volume, rest);
    else this.entries.delete(entry.volume);
  }

  private isRunning({ identity }: Entry): boolean {
    const { processes } = this.options;
    return (
      identity.kind === 'process' &&
      processes.exists(identity.pid) &&
      processes.startOf(identity.pid) === identity.started
    );
  }

  private willReconnect(entry: Entry): boolean {
    const { identity } = entry;
    return (
      identity.kind === 'process' && this.isRunning(entry) && this.options.processes.reconnectsByItself(identity.pid)
    );
  }

  /** Forgets the lost clients whose process has exited, and the oldest of too many others. */
  private prune(volume: VolumeId): void {
    const lost = (this.entries.get(volume) ?? []).filter(({ connections }) => connections === 0);
    const exited = lost.filter((entry) => entry.identity.kind === 'process' && !this.isRunning(entry));
    const unknown = lost.filter(({ identity }) => identity.kind !== 'process');
    for (const entry of [...exited, ...unknown.slice(0, -MAX_LOST_CLIENTS)]) this.delete(entry);
  }

  private async save(): Promise<void> {
    if (this.state === 'new') return;
    // After a timeout, the save continues.
    await withTimeout(this.saves.run(), SAVE_TIMEOUT_MS, this.options.clock).catch(() => undefined);
  }

  private collect(): StoredClient[] {
    return [...this.entries.values()]
      .flat()
      .filter((entry) => !this.undecided.has(entry))
      .map(({ client, connections: _, ...entry }) => ({ ...entry, state: { ...client.saved } }));
  }
}

/** Orders clients by how likely each is the volume's writer. */
function compareTickets({ saved: one }: Client, { saved: other }: Client): number {
  const [a, b] = [one.ticket ?? { epoch: -1, count: 0 }, other.ticket ?? { epoch: -1, count: 0 }];
  return (
    Number(other.isRefused) - Number(one.isRefused) ||
    a.epoch - b.epoch ||
    a.count - b.count ||
    Number(one.hasWritten) - Number(other.hasWritten)
  );
}
