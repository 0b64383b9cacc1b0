/**
 * The clients of this node's volumes, for all export names. A client stays in the table until it closes its last
 * connection itself, so one that reconnects has the ticket that it had before (`volume/writers/rule.ts`). The in-use
 * checks and the registry's reserved names (`named-writers.ts`) derive from the same entries.
 *
 * A client is a host device with its token, or a process on the Unix socket. Otherwise it is a single connection, which
 * continues a lost one of the same host and certificate unless it first reads sector 0, as a starting QEMU does.
 *
 * A lost client is **displaced** once its export name leads to another volume, as after a removal or a reinstallation.
 * It stays in the table, and gets errors if it returns by that name.
 */
import { isDeepStrictEqual } from 'node:util';
import {
  ArchipelagoError,
  type Clock,
  CoalescedRuns,
  hostOf,
  type Timer,
  type VolumeId,
  volumeIdIn,
  withTimeout,
} from '../../base/index.ts';
import type { ClientLog, Departure, LoggedConnection, NewConnection, Peer } from '../../gateway/nbd/client-exports.ts';
import { deviceTokenIn, isHostDevice, isImportExport, isMountToken, volumeOf } from '../../gateway/nbd/export-names.ts';
import type { VolumeRecord, WriterNote } from '../../registry/index.ts';
import {
  Client,
  type ClientCounts,
  type KnownClients,
  UNKNOWN_POSITION,
  VOID_TICKET,
  type VolumeStats,
} from '../../volume/index.ts';
import { compareLost, type Entry, fromStored, hasExportOf, isAttached, isAwaited, toStored } from './client-entry.ts';
import { type ClientStorage, FOREIGN_VOLUME, type Identity, type Link, type StoredClient } from './client-file.ts';
import { isAddressedBy } from './disconnects.ts';

/** An idle guest reconnects only with its next request. */
export const AWAIT_WRITER_MS = 24 * 3_600_000;
/** QEMU waits up to 16 s between its attempts to reconnect. */
const RECONNECT_MS = 20_000;
/** Well below the time for which a command waits for a reserved name. */
const POLL_MS = 250;
/** The time within which a client that runs as a daemon has passed its connection to a child. */
const DAEMONIZE_MS = 2000;
/** The lost clients of one volume that are kept although their process is unknown. */
const MAX_LOST_CLIENTS = 64;
/** A guest must be served even if the node's own disk hangs. */
const SAVE_TIMEOUT_MS = 5000;
/** No volume has this count, so every request of the client fails. */
const DISPLACED_RESETS = -1;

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
  /** Called after each change of a link that has reserved a name. */
  readonly onNameChange?: (id: VolumeId, link: Link, event: WriterNote['event']) => void;
  /** Returns true once the cluster's feature level has the one-writer rule. */
  readonly isRuleEnabled?: () => boolean;
  /** A sticky open at this node declares that a guest is still running. */
  readonly hasStickyOpen?: (id: VolumeId) => boolean;
  readonly clock: Clock;
}

export class ClientTable implements ClientLog, KnownClients {
  private readonly options: ClientTableOptions;
  private readonly entries = new Map<VolumeId, Entry[]>();
  private readonly saves = new CoalescedRuns(() => this.options.storage.write(this.collect()));
  private state: 'new' | 'running' | 'stopping' = 'new';
  private previous = new Map<number, StoredClient[]>();
  /** The volumes that had an unknown client before the start, and none since, with their disconnect orders by then. */
  private readonly unconfirmed = new Map<VolumeId, number>();
  /** The connections that have had a request, or may have had one in the previous data process. */
  private readonly usedLinks = new WeakSet<Link>();
  private startedMs = 0;
  private nextSweep: { readonly atMs: number; readonly timer: Timer } | null = null;

  constructor(options: ClientTableOptions) {
    this.options = options;
  }

  // ---- the node's life ----

  /**
   * Must be called once the volumes are loaded, and before any client is resumed or attaches. `hadClients` has the
   * volumes that the registry lists for this node. It stands in for a file that is missing or unreadable.
   */
  begin(hadClients: readonly VolumeId[] = []): void {
    const { storage, recordOf, clock } = this.options;
    const stored = storage.read();
    this.previous = Map.groupBy(stored, ({ volume }) => volume);
    this.startedMs = clock.nowMs();
    const wallMs = clock.wallMs();
    for (const client of stored)
      if (client.identity.kind !== 'placeholder') this.awaitReconnect(this.insert(fromStored(client, wallMs)));
    const isAccountedFor = (entry: Entry) => this.hasExited(entry) || this.willReconnect(entry);
    for (const id of hadClients)
      if (!this.entries.get(id)?.every(isAccountedFor))
        this.unconfirmed.set(id, recordOf(id)?.disconnected?.count ?? 0);
    this.state = 'running';
    for (const id of this.entries.keys()) {
      const record = recordOf(id);
      if (record !== null) this.update(record);
      this.prune(id);
    }
    void this.save();
  }

  /** Runs the step that closes or hands over all connections. They count as lost together, at the next start. */
  async stopWith(endConnections: () => Promise<unknown>): Promise<void> {
    if (this.state === 'running') this.state = 'stopping';
    await endConnections();
    for (const entry of this.all()) entry.stored = undefined;
    await this.save();
  }

  /** Voids the tickets of the clients that a disconnect order addresses. With a new id, none of them is the writer. */
  update({ id, disconnected }: VolumeRecord): void {
    if (disconnected === undefined) return;
    if (disconnected.client === null && disconnected.count !== this.unconfirmed.get(id)) this.unconfirmed.delete(id);
    for (const entry of this.of(id)) {
      if (disconnected.count === entry.disconnects) continue;
      const isAddressedSince = (before: number) =>
        entry.links.some(({ address }) => isAddressedBy(disconnected, address, before));
      const { saved } = entry.client;
      // A client that has been idle since the rule began has no ticket yet.
      const isKnown = saved.ticket !== null || (saved.hasWritten && this.options.isRuleEnabled?.() === true);
      if (isKnown && isAddressedSince(entry.disconnects))
        Object.assign(saved, { id: this.options.newId(), ticket: VOID_TICKET });
      // A missed order may have addressed another client.
      entry.isDismissed ||= isAddressedSince(disconnected.count - 1);
      entry.disconnects = disconnected.count;
      void this.save(entry);
    }
  }

  /** Must be called once `recordOf` no longer has the volume. The clients that may return are kept, as displaced. */
  remove(id: VolumeId): void {
    this.unconfirmed.delete(id);
    if (!this.entries.has(id)) return;
    for (const each of this.entries.keys()) if (this.options.recordOf(each) === null) this.prune(each);
  }

  // ---- queries ----

  isProtected(volume: VolumeId, client: number): boolean {
    if (this.state === 'new') return true;
    const entry = this.of(volume).find((each) => each.client.saved.id === client);
    if (entry === undefined) return false;
    // An unmounted device has no user of its own: Ganeti keeps one beside QEMU.
    if (entry.identity.kind === 'device') return isAttached(entry) && isMountToken(entry.identity.token);
    return isAttached(entry) || this.willReconnect(entry);
  }

  /** Returns for how long this process has awaited the lost device of a mount, or null if the volume has none. */
  lostMountMs(volume: VolumeId): number | null {
    const { clock } = this.options;
    const ages = this.lost(volume)
      .filter(({ identity }) => identity.kind === 'device' && isMountToken(identity.token))
      .map(({ lostMs }) => clock.wallMs() - (lostMs ?? 0));
    return ages.length === 0 ? null : Math.min(...ages, clock.nowMs() - this.startedMs);
  }

  count(volume: VolumeId): ClientCounts {
    const attached = this.of(volume).filter(isAttached);
    const refusedClients = attached.filter(({ client }) => client.saved.isRefused).length;
    const writingClients = attached.filter(({ client }) => client.saved.hasWritten).length;
    const isOld = ({ exportName }: Link) => isHostDevice(exportName) && deviceTokenIn(exportName) === null;
    const oldDevices = attached.filter(({ links }) => links.some(isOld)).length;
    return {
      ...(refusedClients > 0 && { refusedClients }),
      ...(writingClients > 0 && { writingClients }),
      ...(oldDevices > 0 && { oldDevices }),
    };
  }

  /** Returns an entry for each of the volumes to which a client may reconnect. */
  awaitedClients(ids: readonly VolumeId[] = []): VolumeStats[] {
    return ids.flatMap((id) => {
      const awaited = { id, clients: 0, blocks: null, awaitsClients: true } as const;
      const { identity } = this.lost(id).find((entry) => !entry.isDismissed && this.willReconnect(entry)) ?? {};
      if (identity?.kind === 'process') return { ...awaited, awaitedPid: identity.pid };
      return this.state === 'new' || this.awaitsUnknown(id) ? awaited : [];
    });
  }

  /** Includes the volumes of `awaitedClients`. It inspects no process, because each attach calls it. */
  awaitedVolumes(): VolumeId[] {
    const ids = [...this.unconfirmed.keys()].filter((id) => this.awaitsUnknown(id));
    for (const entry of this.all())
      if (entry.wasGuest && entry.lostMs !== null && !entry.isDismissed) ids.push(entry.volume);
    return ids.filter((id) => this.options.recordOf(id) !== null);
  }

  private awaitsUnknown(id: VolumeId): boolean {
    const { clock, hasStickyOpen } = this.options;
    return this.unconfirmed.has(id) && (clock.nowMs() < this.startedMs + RECONNECT_MS || hasStickyOpen?.(id) === true);
  }

  /** Returns the open and the lost connections that reserve a name. */
  reservations(volume: VolumeId): Link[] {
    return this.of(volume).flatMap(({ links }) => links.filter(({ reservesName }) => reservesName));
  }

  reconnectError(id: VolumeId, name: string, { pid }: Peer): ArchipelagoError | null {
    if (pid === null || volumeIdIn(name) === id) return null;
    const lost = this.findDisplaced(id, this.identifyProcess(pid), (link) => link.name === name)?.volume;
    if (lost === undefined) return null;
    const volume = lost === FOREIGN_VOLUME ? 'a volume of another cluster' : `id:${lost}`;
    const message = `process ${pid} has attached ${volume} as '${name}', but another volume has that name now`;
    return new ArchipelagoError('not-found', message, { hint: `restart the client, or attach id:${id}` });
  }

  isUsedBy(id: VolumeId, pid: number): boolean {
    const identity = this.identifyProcess(pid);
    const { links = [], mostLinks = 0 } = this.of(id).find((each) => isDeepStrictEqual(each.identity, identity)) ?? {};
    const open = links.filter(({ isOpen }) => isOpen);
    return open.length >= mostLinks && open.some((link) => this.usedLinks.has(link));
  }

  // ---- connections ----

  connect(volume: VolumeId, details: NewConnection): LoggedConnection {
    const { peer, exportName, isReadOnly, isResumed } = details;
    const { address, pid, isLocal } = peer;
    const name = volumeOf(exportName);
    // An import does not reconnect.
    const reservesName = !isReadOnly && volumeIdIn(name) !== volume && this.options.recordOf(volume)?.importer === null;
    const link: Link = { address, exportName, name, reservesName, isLocal, isOpen: true };
    const identity = this.identify(details);
    this.prune(volume);
    this.forgetEarlierPasses(link, volume);
    this.unconfirmed.delete(volume);
    const known = this.of(volume).filter((entry) => isDeepStrictEqual(entry.identity, identity));
    const isConnection = identity.kind === 'connection';
    const earlier = isConnection
      ? known.findLast(({ links }) => isResumed && links.some((each) => each.address === address))
      : known[0];
    const isReconnect = earlier !== undefined && !isAttached(earlier);
    let entry = earlier ?? this.create(volume, identity, details);
    entry.isUndecided = isConnection && earlier === undefined;
    this.join(entry, link, isResumed);
    if (isResumed) this.usedLinks.add(link);
    if (identity.kind === 'process' && !isResumed && this.findDisplaced(volume, identity, hasExportOf(link)))
      entry.client.saved.resets = DISPLACED_RESETS;
    const timer = pid === null ? null : this.options.clock.setTimer(DAEMONIZE_MS, () => this.checkProcess(entry));
    return {
      get client() {
        return entry.client;
      },
      isHostDevice: isHostDevice(exportName),
      reservesName,
      isReconnect,
      begin: (readsStart) => {
        this.usedLinks.add(link);
        if (!entry.isUndecided) return;
        entry.isUndecided = false;
        if (!readsStart) entry = this.continueLost(entry, link);
        void this.save(entry);
      },
      save: () => this.save(entry),
      refused: () => this.options.onRefused({ id: volume, address, pid }),
      depart: (departure) => {
        timer?.cancel();
        // QEMU reconnects for its last flush. It is then more likely the source of a migration than its target.
        if (entry.isUndecided && departure.isVoluntary && departure.hasWritten) {
          const lost = this.lostLike(entry);
          const source = lost.findLast(({ lostMs }) => lostMs === lost[0]?.lostMs);
          if (source !== undefined) this.delete(source);
        }
        this.leave(entry, link, departure);
      },
    };
  }

  private identify({ exportName, certificate, peer }: NewConnection): Identity {
    const token = deviceTokenIn(exportName);
    if (token !== null) return { kind: 'device', token };
    if (peer.pid !== null && this.options.processes.exists(peer.pid)) return this.identifyProcess(peer.pid);
    return { kind: 'connection', host: peer.isLocal ? null : hostOf(peer.address), certificate };
  }

  private identifyProcess(pid: number): Identity {
    return { kind: 'process', pid, started: this.options.processes.startOf(pid) };
  }

  /** A connection that outlives its process belongs to a child, as with `nbd-client -persist`. */
  private checkProcess(entry: Entry): void {
    if (!this.hasExited(entry)) return;
    entry.identity = { kind: 'connection', host: null, certificate: null };
    void this.save(entry);
  }

  private create(volume: VolumeId, identity: Identity, details?: NewConnection): Entry {
    const { resets = 0, disconnected } = this.options.recordOf(volume) ?? {};
    const client = new Client(
      { id: this.options.newId(), resets, ticket: null, mark: 'none', hasWritten: false, isRefused: false },
      details?.isResumed || details?.isReadOnly ? UNKNOWN_POSITION : null,
    );
    if (details?.isReadOnly) client.reads = 'nothing';
    const history = { disconnects: disconnected?.count ?? 0, isDismissed: false, lostMs: null, reservedUntilMs: 0 };
    return this.insert({ volume, identity, client, links: [], ...history });
  }

  private join(entry: Entry, link: Link, isResumed: boolean): Entry {
    // A client that returns by another name may still need its former one.
    const isReplaced = (lost: Link) =>
      !lost.isOpen && (isResumed ? lost.address === link.address : lost.name === link.name || !lost.reservesName);
    const replaced = entry.links.filter(isReplaced);
    const kept = entry.links.filter((each) => !replaced.includes(each));
    entry.mostLinks = Math.max(entry.mostLinks ?? 0, replaced.length, kept.filter(({ isOpen }) => isOpen).length + 1);
    entry.links = [...kept, link];
    entry.lostMs = null;
    entry.isDismissed = false;
    void this.save(entry);
    this.notify(entry, link, replaced.some(isAwaited) ? 'gone' : null);
    return entry;
  }

  /** Returns the lost client that a new connection continues, or else that connection's own entry. */
  private continueLost(entry: Entry, link: Link): Entry {
    const [lost] = this.lostLike(entry);
    if (lost !== undefined) {
      this.delete(entry);
      return this.join(lost, link, false);
    }
    const displaced = this.findDisplaced(entry.volume, entry.identity, hasExportOf(link));
    if (displaced === undefined) return entry;
    entry.client.saved.resets = DISPLACED_RESETS;
    this.delete(displaced);
    return entry;
  }

  private leave(entry: Entry, link: Link, { isVoluntary, hasSentDisconnect, hasWritten }: Departure): void {
    const { volume, identity } = entry;
    link.isOpen = false;
    // The page cache of a device outlives its helper processes.
    if (identity.kind === 'device' ? hasSentDisconnect : isVoluntary) {
      entry.links = entry.links.filter((each) => each !== link);
      // Without a process to compare, a client that has written is taken for the awaited one.
      const placeholder = hasWritten && link.reservesName ? this.findPlaceholder(volume, link.name) : undefined;
      if (placeholder !== undefined) this.delete(placeholder);
      if (!isAttached(entry)) this.delete(entry);
      this.notify(entry, link, hasWritten ? 'finished' : null);
    } else if (this.state === 'running') {
      if (!isAttached(entry)) entry.lostMs = this.options.clock.wallMs();
      if (link.reservesName && identity.kind !== 'process') this.awaitUnknownWriter(volume, link.name);
      this.notify(entry, link, 'lost');
      link.reservesName &&= identity.kind === 'process';
      if (entry.isUndecided) this.delete(entry);
      else this.awaitReconnect(entry);
    }
    void this.save(entry);
  }

  private notify({ volume }: Entry, link: Link, event: WriterNote['event']): void {
    if (link.reservesName && this.state === 'running') this.options.onNameChange?.(volume, link, event);
  }

  // ---- lost clients ----

  /** Returns true if the previous data process had writers by this name, and had identified all their processes. */
  hadOnlyProcesses(volume: VolumeId, name: string): boolean {
    const isWriter = ({ links }: StoredClient) => links.some((link) => link.reservesName && link.name === name);
    const writers = this.previous.get(volume)?.filter(isWriter) ?? [];
    return writers.length > 0 && writers.every(({ identity }) => identity.kind === 'process');
  }

  awaitUnknownWriter(volume: VolumeId, name: string): void {
    const entry = this.findPlaceholder(volume, name) ?? this.create(volume, { kind: 'placeholder' });
    entry.links = [{ address: '', exportName: name, name, reservesName: true, isLocal: true, isOpen: false }];
    this.awaitReconnect(entry);
    void this.save(entry);
  }

  private findPlaceholder(volume: VolumeId, name: string): Entry | undefined {
    return this.of(volume).find(({ identity, links }) => identity.kind === 'placeholder' && links[0]?.name === name);
  }

  private awaitReconnect(entry: Entry): void {
    entry.reservedUntilMs = this.options.clock.nowMs() + AWAIT_WRITER_MS;
    entry.wasGuest = this.willReconnect(entry);
    this.sweepIn(POLL_MS);
  }

  /** Returns the lost clients that a new connection may continue, the most likely one first. */
  private lostLike({ volume, identity }: Entry): Entry[] {
    return this.lost(volume)
      .filter((entry) => isDeepStrictEqual(entry.identity, identity))
      .sort(compareLost);
  }

  /** Returns a client of another volume that has lost a matching connection. */
  private findDisplaced(volume: VolumeId, identity: Identity, matches: (link: Link) => boolean): Entry | undefined {
    const isLost = (link: Link) => !link.isOpen && matches(link);
    const isMatch = (entry: Entry) => entry.links.some(isLost) && isDeepStrictEqual(entry.identity, identity);
    return this.all().find((entry) => entry.volume !== volume && isMatch(entry) && this.mayReturn(entry));
  }

  private mayReturn(entry: Entry): boolean {
    if (entry.identity.kind === 'process') return this.willReconnect(entry);
    return entry.lostMs !== null && this.options.clock.wallMs() - entry.lostMs < AWAIT_WRITER_MS;
  }

  private hasExited({ identity }: Entry): boolean {
    const { exists, startOf } = this.options.processes;
    return identity.kind === 'process' && !(exists(identity.pid) && startOf(identity.pid) === identity.started);
  }

  private willReconnect(entry: Entry): boolean {
    const { identity } = entry;
    const { reconnectsByItself } = this.options.processes;
    return identity.kind === 'process' && !this.hasExited(entry) && reconnectsByItself(identity.pid);
  }

  /** Forgets the lost clients that cannot return, and the oldest of too many others. */
  private prune(volume: VolumeId): void {
    const lost = this.lost(volume);
    const isRemoved = this.options.recordOf(volume) === null;
    const gone = lost.filter((entry) => (isRemoved ? !this.mayReturn(entry) : this.hasExited(entry)));
    const unknown = lost.filter(({ identity }) => identity.kind === 'connection' || identity.kind === 'device');
    // The clients of all volumes of another cluster share one id.
    const excess = volume === FOREIGN_VOLUME ? [] : unknown.sort(compareLost).slice(MAX_LOST_CLIENTS);
    for (const entry of [...gone, ...excess]) this.delete(entry);
  }

  /** A later pass of an import, or the first guest, must not continue the lost client of a reverted step. */
  private forgetEarlierPasses({ exportName }: Link, volume: VolumeId): void {
    const isOfEarlierPass = (link: Link) => isImportExport(link.exportName) && link.exportName !== exportName;
    for (const entry of this.lost(volume)) if (entry.links.some(isOfEarlierPass)) this.delete(entry);
  }

  private sweepIn(delayMs: number): void {
    const { clock } = this.options;
    const atMs = clock.nowMs() + delayMs;
    if (this.nextSweep !== null && this.nextSweep.atMs <= atMs) return;
    this.nextSweep?.timer.cancel();
    this.nextSweep = { atMs, timer: clock.setTimer(delayMs, () => this.sweep()) };
  }

  /** Forgets the lost processes that have exited, and ends the reservations that have reached their time limit. */
  private sweep(): void {
    const { clock, processes } = this.options;
    const nowMs = clock.nowMs();
    this.nextSweep = null;
    for (const entry of this.all()) {
      const { identity, links } = entry;
      if (nowMs >= entry.reservedUntilMs && links.some(isAwaited)) this.expire(entry);
      if (identity.kind !== 'process' || isAttached(entry)) {
        if (entry.links.some(isAwaited)) this.sweepIn(entry.reservedUntilMs - nowMs);
      } else if (processes.exists(identity.pid)) this.sweepIn(POLL_MS);
      else this.delete(entry);
    }
  }

  private expire(entry: Entry): void {
    if (this.willReconnect(entry) || this.options.hasStickyOpen?.(entry.volume)) this.awaitReconnect(entry);
    else if (entry.identity.kind === 'placeholder' || this.hasExited(entry)) this.delete(entry);
    else this.releaseNames(entry);
  }

  private releaseNames(entry: Entry): void {
    for (const link of entry.links.filter(isAwaited)) {
      this.notify(entry, link, 'gone');
      link.reservesName = false;
    }
    void this.save(entry);
  }

  // ---- entries ----

  private all(): Entry[] {
    const all: Entry[] = [];
    for (const entries of this.entries.values()) for (const entry of entries) all.push(entry);
    return all;
  }

  private of(volume: VolumeId): readonly Entry[] {
    return this.entries.get(volume) ?? [];
  }

  private lost(volume: VolumeId): Entry[] {
    return this.of(volume).filter((entry) => !isAttached(entry));
  }

  private insert(entry: Entry): Entry {
    this.entries.set(entry.volume, [...this.of(entry.volume), entry]);
    return entry;
  }

  private delete(entry: Entry): void {
    const rest = this.of(entry.volume).filter((each) => each !== entry);
    if (rest.length > 0) this.entries.set(entry.volume, rest);
    else this.entries.delete(entry.volume);
    this.releaseNames(entry);
  }

  /** Resolves when the file has the table, or after a timeout. */
  private async save(changed?: Entry): Promise<void> {
    if (changed !== undefined) changed.stored = undefined;
    if (this.state === 'new') return;
    // After a timeout, the save continues.
    await withTimeout(this.saves.run(), SAVE_TIMEOUT_MS, this.options.clock).catch(() => undefined);
  }

  private collect(): StoredClient[] {
    return this.all().map((entry) => (entry.stored ??= toStored(entry)));
  }
}
