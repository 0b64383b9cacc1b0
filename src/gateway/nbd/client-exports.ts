/**
 * The exports as one client sees them. Every name that a client sends is resolved here. A TLS client sees only what its
 * grants cover, and gets the same error for everything else as for a name that does not exist.
 */
import { ArchipelagoError, type PageRef, replacedError, type VolumeId, volumeIdIn } from '../../base/index.ts';
import {
  type AccessMode,
  type CatalogEntry,
  ChangedBlocks,
  type ClientConnection,
  type Device,
  type DeviceDescription,
  type DeviceDirectory,
  VolumeCatalog,
} from '../../volume/index.ts';
import {
  clusterIn,
  deviceTokenIn,
  expectsReplaced,
  isGuestExport,
  isHostDevice,
  isImportExport,
  isPinnedExport,
  isRescueExport,
  openingIn,
  volumeOf,
} from './export-names.ts';
import { importAccessError } from './import-access.ts';
import { readOnlyDevice } from './read-only-device.ts';
import type { SyncAgentRegistry } from './sync-options.ts';

/** How a connection has ended. A client that has not closed it may reconnect. */
export interface Departure {
  readonly isVoluntary: boolean;
  /** It has sent NBD_CMD_DISC, which a killed process does not. */
  readonly hasSentDisconnect?: boolean;
  readonly hasWritten: boolean;
}

/** What the server knows about the other end of a connection. */
export interface Peer {
  /** True on a Unix socket. */
  readonly isLocal: boolean;
  /** Null if the client's process is unknown. */
  readonly pid: number | null;
}

export interface NewConnection {
  /** See `isAddressOf` for the address. */
  readonly peer: Peer & { readonly address: string };
  readonly certificate: string | null;
  readonly exportName: string;
  readonly isReadOnly: boolean;
  /** The previous data process has handed the connection over. */
  readonly isResumed: boolean;
}

export interface LoggedConnection extends ClientConnection {
  /** True if the client may write, and would reconnect by a name. */
  readonly reservesName: boolean;
  /** True if the client had lost all its connections. */
  readonly isReconnect: boolean;
  depart(departure: Departure): void;
}

/** Identifies the clients of volumes. */
export interface ClientLog {
  connect(id: VolumeId, connection: NewConnection): LoggedConnection;
  /** Returns an error if the client is reconnecting by a name that has passed to the volume `id`. */
  reconnectError(id: VolumeId, name: string, peer: Peer): ArchipelagoError | null;
  /** Returns true if the process has sent requests on an open connection to the volume, and lacks no earlier one. */
  isUsedBy(id: VolumeId, pid: number): boolean;
}

const UNKNOWN_PEER: NewConnection['peer'] = { isLocal: false, pid: null, address: '' };

/** Records the clients that may write, and that would reconnect by a name. */
export interface WriterLog {
  /** Resolves when the registry has all clients, or after a short time. */
  whenRecorded(): Promise<void>;
}

/** The server's view of the registry. */
export interface ExportRegistry {
  readonly catalog: VolumeCatalog;
  /** Runs `lookUp` after a read barrier. Without a quorum, it runs on the last known state. */
  readonly current: <Found>(lookUp: (isCurrent: boolean) => Found) => Promise<Found>;
  readonly clusterId?: string;
  readonly writers?: WriterLog;
  readonly clients?: ClientLog;
  readonly syncAgents?: SyncAgentRegistry;
  /** Returns the blocks of a snapshot that were healed after it was taken, in ascending order. */
  readonly healedBlocks?: (id: VolumeId, root: PageRef | null) => Promise<readonly { readonly block: number }[]>;
}

const EMPTY_REGISTRY: ExportRegistry = {
  catalog: new VolumeCatalog(new Map(), new Map()),
  current: async (lookUp) => lookUp(true),
};

export class ClientExports {
  /** The name in the client's certificate. Null for a client without TLS, which may access everything. */
  readonly client: string | null;
  private readonly directory: DeviceDirectory;
  private readonly registry: ExportRegistry;
  readonly peer: NewConnection['peer'];
  private connection: LoggedConnection | undefined;

  constructor(
    directory: DeviceDirectory,
    registry = EMPTY_REGISTRY,
    client: string | null = null,
    peer = UNKNOWN_PEER,
  ) {
    this.peer = peer;
    this.directory = directory;
    this.registry = registry;
    this.client = client;
  }

  get hasDefault(): boolean {
    return this.directory.hasDefault === true;
  }

  /** Null for a TLS client, because a host device has no TLS. */
  get syncAgents(): SyncAgentRegistry | null {
    return (this.client === null && this.registry.syncAgents) || null;
  }

  async names(): Promise<string[]> {
    const { client, registry } = this;
    return client === null ? this.directory.names() : registry.current(() => registry.catalog.namesFor(client));
  }

  async describe(exportName: string): Promise<DeviceDescription> {
    this.checkCluster(exportName);
    const name = volumeOf(exportName);
    if (isGuestExport(exportName)) await this.checkGuestExport(name);
    if (this.needsImportCheck(exportName)) await this.checkImport(exportName);
    const entry = this.client === null ? null : await this.registry.current(() => this.find(name));
    const description = await this.directory.describe(entry === null ? name : this.addressOf(entry));
    const refusal = this.outdatedError(this.idOf(name), exportName) ?? this.importError(this.idOf(name), exportName);
    if (refusal) throw refusal;
    return entry !== null && this.accessTo(entry.id) !== 'write' ? { ...description, readOnly: true } : description;
  }

  /** Returns true if all connections that the client opens may write. */
  allowsManyConnections(exportName: string, { readOnly, hasOneWriter }: DeviceDescription): boolean {
    return readOnly || !hasOneWriter || this.peer.pid !== null || deviceTokenIn(exportName) !== null;
  }

  async attach(exportName: string): Promise<Device> {
    const device = await this.attachDevice(exportName);
    const identified = this.identify(exportName, device, false);
    if (identified !== undefined) await identified;
    if (!this.connection?.reservesName) return device;
    await Promise.all([this.registry.writers?.whenRecorded(), this.connection.save()]);
    // Until the writer was recorded, its name could pass to another volume. Its grant may have changed too.
    const name = volumeOf(exportName);
    if (this.idOf(name) === device.volumeId && this.mayKeep(device)) return device;
    this.depart({ isVoluntary: !this.connection.isReconnect, hasWritten: false });
    await device.close();
    throw this.notFound(`volume or snapshot '${name}'`);
  }

  /** Takes over a client of the previous data process. */
  resume(exportName: string, device: Device): void {
    void this.identify(exportName, device, true);
  }

  private identify(exportName: string, device: Device, isResumed: boolean): Promise<void> | undefined {
    const { clients } = this.registry;
    if (clients === undefined || (device.identify === undefined && device.readOnly)) return undefined;
    const details = { peer: this.peer, certificate: this.client, exportName, isReadOnly: device.readOnly, isResumed };
    this.connection = clients.connect(device.volumeId, details);
    return device.identify?.(this.connection);
  }

  private async attachDevice(exportName: string): Promise<Device> {
    this.checkCluster(exportName);
    const name = volumeOf(exportName);
    if (isGuestExport(exportName)) await this.checkGuestExport(name);
    if (this.needsImportCheck(exportName)) await this.checkImport(exportName);
    const errorFor = (id: VolumeId | null) => id !== null && this.registry.clients?.reconnectError(id, name, this.peer);
    // The retries of a refused guest must not move the volume's ownership.
    let refusal = errorFor(this.idOf(name));
    if (volumeIdIn(name) !== null) refusal ||= this.outdatedError(this.idOf(name), exportName);
    if (refusal) throw refusal;
    const device = await this.open(exportName);
    // A new name or a replacement may have reached this process only during the open.
    refusal = this.outdatedError(device.volumeId, exportName) ?? errorFor(device.volumeId);
    refusal ||= this.importError(device.volumeId, exportName) ?? this.secondUseError(device, exportName);
    if (refusal) {
      await device.close();
      throw refusal;
    }
    return device;
  }

  depart(departure: Departure): void {
    this.connection?.depart(departure);
    this.connection = undefined;
  }

  idOf(name: string): VolumeId | null {
    return this.registry.catalog.find(name)?.id ?? volumeIdIn(name);
  }

  /**
   * A replaced volume is served only by its new name. Any other address may come from a definition of before the
   * replacement, whose guest must not read outdated data either. With `not-found`, a host device stops retrying.
   */
  private outdatedError(id: VolumeId | null, exportName: string): ArchipelagoError | null {
    const record = this.registry.catalog.visible(id);
    if (record === null || record.name === volumeOf(exportName) || expectsReplaced(exportName)) return null;
    return this.accessTo(record.id) === 'none' ? null : replacedError(record, 'not-found');
  }

  /**
   * A QEMU that opens its own disk again is about to mirror it onto itself, which begins by zeroing it. A client with
   * several connections opens them before its first request, and a reconnect replaces a lost one. Only the export
   * identifies a guest, because the node's sandbox hides the programs of other users.
   */
  private secondUseError({ volumeId, readOnly, hasOneWriter }: Device, exportName: string): ArchipelagoError | null {
    const { pid } = this.peer;
    if (pid === null || readOnly || !hasOneWriter || !isPinnedExport(exportName)) return null;
    if (!this.registry.clients?.isUsedBy(volumeId, pid)) return null;
    const message = `process ${pid} already uses this volume, and a copy onto itself would erase it`;
    return new ArchipelagoError('in-use', message, {
      hint: 'to attach it twice, run `archipelago volume writers NAME many`',
    });
  }

  private importError(id: VolumeId | null, exportName: string): ArchipelagoError | null {
    const record = this.registry.catalog.visible(id);
    // A client without access learns nothing about the volume.
    if (this.client !== null && (record === null || this.accessTo(record.id) === 'none')) return null;
    return importAccessError(record, exportName);
  }

  /** A step may have resized the volume, or the import may have finished, without this process knowing. */
  private needsImportCheck(exportName: string): boolean {
    return isImportExport(exportName) || this.importError(this.idOf(volumeOf(exportName)), exportName) !== null;
  }

  private checkImport(exportName: string): Promise<void> {
    return this.registry.current(() => {
      const refusal = this.importError(this.idOf(volumeOf(exportName)), exportName);
      if (refusal) throw refusal;
    });
  }

  private checkCluster(exportName: string): void {
    const clusterId = clusterIn(exportName);
    if (clusterId === null || clusterId === this.registry.clusterId) return;
    const hint = isHostDevice(exportName) ? 'unmap the device' : 'stop the client, and generate its URI again';
    throw new ArchipelagoError('not-found', 'the export belongs to another cluster', { hint });
  }

  /**
   * The read barrier also brings the volume's size up to date. QEMU keeps the size of its first connection, so the
   * target of a migration would otherwise fail the I/O beyond an outdated one.
   */
  private checkGuestExport(name: string): Promise<void> {
    return this.registry.current(() => {
      // A volume from before feature level 3 may have the id of another one as its name.
      if (this.idOf(name) !== volumeIdIn(name)) throw this.notFound(`volume or snapshot '${name}'`);
    });
  }

  private async open(exportName: string): Promise<Device> {
    const name = volumeOf(exportName);
    const attach = async (address: string) => {
      const device = await this.directory.attach(address, openingIn(exportName), isHostDevice(exportName));
      if (isRescueExport(exportName)) device.beginRescue?.();
      return device;
    };
    if (this.client === null) return attach(name);
    const device = await attach(this.addressOf(await this.findToAttach(name)));
    // The grant may have changed while the volume waited for an owner.
    const access = this.accessTo(device.volumeId);
    if (access !== 'none') return access === 'write' ? device : readOnlyDevice(device);
    await device.close();
    throw this.notFound(`volume or snapshot '${name}'`);
  }

  /** A revocation stops a stale node from serving a volume by ending the ownership. A snapshot has no owner. */
  private findToAttach(name: string): Promise<CatalogEntry> {
    return this.registry.current((isCurrent) => {
      const entry = this.find(name);
      if (isCurrent || entry.kind !== 'snapshot') return entry;
      const message = `this node cannot confirm the grant for snapshot '${name}' with a quorum`;
      throw new ArchipelagoError('unavailable', message, { hint: 'try again, or use another node' });
    });
  }

  /** Returns false if the client has lost the access with which it attached. */
  mayKeep(device: Device): boolean {
    const access = this.accessTo(device.volumeId);
    return access === 'write' || (access === 'read' && device.readOnly);
  }

  /** Returns the usable ones of the snapshots against which the client wants bitmaps, and the errors of the others. */
  selectBases(exportName: string, names: readonly string[]) {
    return this.registry.current(() => {
      const { blockSizeBytes } = this.find(volumeOf(exportName));
      const bases = new Map<string, VolumeId>();
      const errors: ArchipelagoError[] = [];
      for (const name of names) {
        try {
          const base = this.lookUp(name);
          if (base?.kind !== 'snapshot') throw this.notFound(`snapshot '${name}'`);
          this.rootOfBase(base.id, blockSizeBytes);
          bases.set(name, base.id);
        } catch (error) {
          if (!(error instanceof ArchipelagoError)) throw error;
          errors.push(error);
        }
      }
      return { bases, errors };
    });
  }

  /** Returns those of `names` that can be bases, and with `withRelated` the names of the export's own snapshots. */
  listBases(exportName: string, names: readonly string[], withRelated: boolean): Promise<string[]> {
    return this.registry.current(() => {
      const entry = this.lookUp(volumeOf(exportName));
      if (entry === null) return [];
      const related = withRelated ? this.registry.catalog.relatedSnapshots(entry).map(({ name }) => name) : [];
      return [...new Set([...related, ...names])].filter((name) => {
        const base = this.lookUp(name);
        return base?.kind === 'snapshot' && base.blockSizeBytes === entry.blockSizeBytes;
      });
    });
  }

  /** Returns the map of a bitmap's base. Throws if the snapshot is gone, or if the client has lost access to it. */
  rootOfBase(id: VolumeId, blockSizeBytes: number): PageRef | null {
    const base = this.accessTo(id) === 'none' ? null : this.registry.catalog.base(id);
    if (base === null) throw this.notFound(`base snapshot with id ${id}`);
    if (base.blockSizeBytes === blockSizeBytes) return base.root;
    const sizes = `${base.blockSizeBytes} and ${blockSizeBytes} bytes`;
    throw new ArchipelagoError('invalid-argument', `snapshot '${base.name}' and the export have blocks of ${sizes}`);
  }

  /** Returns the blocks of a bitmap's base that are dirty without a write, or null if there are none. */
  async healedInBase(id: VolumeId, blockSizeBytes: number): Promise<ChangedBlocks | null> {
    const blocks = await this.registry.healedBlocks?.(id, this.rootOfBase(id, blockSizeBytes));
    return blocks?.length ? new ChangedBlocks(blocks, blockSizeBytes) : null;
  }

  private accessTo(id: VolumeId): AccessMode {
    return this.client === null ? 'write' : this.registry.catalog.accessOf(this.client, id);
  }

  private lookUp(name: string): CatalogEntry | null {
    const entry = this.registry.catalog.find(name);
    return entry === null || this.accessTo(entry.id) === 'none' ? null : entry;
  }

  private find(name: string): CatalogEntry {
    const entry = this.lookUp(name);
    if (entry === null) throw this.notFound(`volume or snapshot '${name}'`);
    return entry;
  }

  /** Prefers the id, which no rename can redirect. A volume from before feature level 3 may have that as its name. */
  private addressOf({ id, name }: CatalogEntry): string {
    return this.registry.catalog.find(`id:${id}`)?.id === id ? `id:${id}` : name;
  }

  private notFound(subject: string): ArchipelagoError {
    const restriction = this.client === null ? '' : ` that client '${this.client}' may access`;
    return new ArchipelagoError('not-found', `there is no ${subject}${restriction}`);
  }
}
