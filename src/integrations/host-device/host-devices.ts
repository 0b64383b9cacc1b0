import { randomBytes } from 'node:crypto';
import type { Output } from '../../api/admin.ts';
import type { AdminRequest } from '../../api/client/client.ts';
import { ArchipelagoError, type Clock, pause, refuseReplaced, retryUntil } from '../../base/index.ts';
import { parseNbdUri } from '../../nbd/uri.ts';
import { abortDevice } from './abort.ts';
import { type HelperValues, signalHelper, startHelper } from './device-helper.ts';
import { connectionStateOf, type DeviceState, stateOf } from './device-state.ts';
import { hasItsDevice, whilePinned } from './identity.ts';
import { removeMountCopies } from './mount-copies.ts';
import { mountAt } from './mounts.ts';
import { makePrivateDirectory } from './private-directory.ts';
import { tryRunFor } from './programs.ts';
import { attachReadOnlyView, detachReadOnlyView, refuseUsedView } from './read-only-view.ts';
import {
  type DeviceRecord,
  type HostDeviceDriver,
  hasWaitLimit,
  isHelperRunning,
  isOfOtherCluster,
  readRecord,
  readRecords,
  recordDirectory,
  successorValues,
  UNLIMITED_WAIT_SECONDS,
} from './record.ts';
import { removeDevice, removeUnrecorded } from './removal.ts';
import { removeTemporary } from './temporary-volumes.ts';
import { mountsOf, userOf } from './users.ts';
import { UNMAP_LIMITS, type WriteBackLimits, writeBack } from './write-back.ts';

const POLL_MS = 50;
/** How long to wait for a helper that another process started. It may have to wait for the volume to get an owner. */
const START_TIMEOUT_MS = 60_000;
/** How long to wait for a device to become unused: udev briefly opens each device after a write. */
const FREE_TIMEOUT_MS = 3_000;

export interface MappedDevice {
  readonly id: string;
  /** See `DeviceRecord`. */
  readonly clusterId: string | null;
  /** The volume's name at the time of mapping. */
  readonly name: string;
  readonly device: string;
  readonly driver: HostDeviceDriver;
  readonly readOnly: boolean;
  /** Mount points of the device. */
  readonly mounts: readonly string[];
  /** False if the device helper has died. Attaching the volume again starts a new one. */
  readonly kept: boolean;
}

/** What a record says. Its path may be that of any other device by now. */
export type RecordedDevice = Pick<MappedDevice, 'id' | 'clusterId' | 'name' | 'device'>;

export interface AttachRequest {
  readonly id: string;
  readonly name: string;
  readonly readOnly: boolean;
  /**
   * This node's entry in `HoldView.openings`. Once that open ends, all I/O on the device fails permanently, because the
   * host's caches may be stale from then on.
   */
  readonly opening?: number;
  /**
   * Marks this volume as a temporary clone of the attached volume with that id. It is listed, detached and removed with
   * that volume.
   */
  readonly standsInFor?: string;
  /** The node's guard protects a device that was created for a mount, even while it writes nothing. */
  readonly isForMount?: boolean;
}

export interface HostDevices {
  /** Directory of the device records. */
  readonly directory: string;
  /**
   * Maps a volume. Repeated and concurrent calls return the same device. Fails with `in-use` while a device from an
   * earlier open, or of a previous cluster, is in use.
   */
  attach(volume: AttachRequest): Promise<{ device: string; driver: HostDeviceDriver }>;
  /**
   * Unmaps a volume; does nothing if it is not mapped, or if the device is not of the cluster `clusterId`. Fails with
   * `in-use` while the device is in use, and with `timeout` while its writes wait.
   */
  detach(id: string, clusterId?: string): Promise<void>;
  /**
   * Writes the dirty pages of a volume's device and file system back. Resolves to false if writes were lost, and fails
   * with `timeout` while they wait.
   */
  writeBack(id: string, limits?: WriteBackLimits): Promise<boolean>;
  /** Fails all I/O of the volume's devices from now on, including the requests that wait. */
  abort(id: string): Promise<void>;
  stateOf(id: string): Promise<DeviceState>;
  /** Detaches and removes the temporary clone of a volume, if it has one. */
  detachStandIn(id: string): Promise<void>;
  /** Runs `work` while `device` is pinned as that of the volume. Fails with `unavailable` if it no longer is. */
  use<Value>(id: string, device: string, work: () => Promise<Value>): Promise<Value>;
  /** Returns a second, read-only device for an attached volume. It is detached with the volume. */
  readOnlyView(id: string, device: string): Promise<string>;
  /** Whether the topmost mount at the path is from the device of the volume, or from that of its temporary clone. */
  isMountedAt(id: string, path: string): Promise<boolean>;
  /**
   * Completes the unmount of the volume from `path` in the mount namespaces that have copied that mount. Resolves to
   * false if the file system stays in use.
   */
  removeMountCopies(id: string, path: string): Promise<boolean>;
  list(): Promise<MappedDevice[]>;
  /** Lists the volumes whose device is gone, but which have left a record and perhaps a helper for `detach`. */
  listStale(): Promise<RecordedDevice[]>;
}

export interface HostDevicesOptions {
  /** The admin API of a node on this host. */
  readonly api: AdminRequest;
  readonly clock: Clock;
  /** Directory of the device records. Defaults to $ARCHIPELAGO_MAPPED, then /run/archipelago/mapped. */
  readonly directory?: string;
  readonly driver?: HostDeviceDriver | 'auto';
}

export function openHostDevices(options: HostDevicesOptions): HostDevices {
  return new HelperDevices(options);
}

class HelperDevices implements HostDevices {
  private readonly options: HostDevicesOptions;
  readonly directory: string;

  constructor(options: HostDevicesOptions) {
    this.options = options;
    this.directory = options.directory ?? recordDirectory();
  }

  async attach(volume: AttachRequest): Promise<{ device: string; driver: HostDeviceDriver }> {
    const { clock } = this.options;
    const deadline = clock.nowMs() + START_TIMEOUT_MS;
    // Address the volume by id: when the helper reconnects, the name may belong to another volume.
    const location = await this.options.api('volumeUri', { name: `id:${volume.id}` });
    if (!volume.readOnly) refuseReplaced({ ...location, name: volume.name });
    await makePrivateDirectory(this.directory);
    for (;;) {
      const known = await readRecord(this.directory, volume.id);
      const values = this.valuesFor(volume, location);
      if (known !== null && !(await this.hasItsDevice(known))) await this.remove(known);
      else if (known !== null && (isSuperseded(known, volume, values) || (await this.hasEnded(known))))
        await this.detach(volume.id);
      else if (known !== null && (await isHelperRunning(known))) {
        if (known.driver === 'fuse' || !hasWaitLimit(known)) return { device: known.device, driver: known.driver };
        // The kernel keeps an NBD device, so a helper without a limit can adopt it.
        signalHelper(known, 'SIGKILL');
      } else if (await (known === null ? this.startFirstHelper(values) : this.replaceHelper(known, values))) continue;
      // Another process may have won the race, with a helper that is not ready yet.
      if (clock.nowMs() >= deadline)
        throw new ArchipelagoError('timeout', `timed out waiting for another process to map '${volume.name}'`);
      await pause(clock, POLL_MS);
    }
  }

  async detach(id: string, clusterId?: string): Promise<void> {
    const record = await readRecord(this.directory, id);
    if (record !== null && isOfOtherCluster(record, clusterId)) return;
    await this.detachStandIn(id);
    if (record === null) return void (await removeUnrecorded(this.directory, id));
    // The checks below open the device. As its last user, this process would wait in the close for the write-back.
    if ((await mountsOf(record.device)).length === 0) await this.writeBack(id);
    await this.whenFree(record, () => refuseUsedView(this.directory, id, record.device));
    await this.detachView(record);
    await this.whenFree(record, () => refuseUsed(record));
    await this.remove(record);
  }

  async writeBack(id: string, limits = UNMAP_LIMITS): Promise<boolean> {
    const record = await readRecord(this.directory, id);
    if (record === null || record.readOnly || !(await this.hasItsDevice(record))) return true;
    return writeBack(this.directory, record, limits, this.options.clock);
  }

  async abort(id: string): Promise<void> {
    for (const part of await this.partsOf(id)) await abortDevice(this.directory, part.id, this.options.clock);
  }

  async stateOf(id: string): Promise<DeviceState> {
    const parts = await this.partsOf(id);
    const states = await Promise.all(parts.map((part) => stateOf(this.directory, part, this.options.clock)));
    return states.find((state) => state !== 'ok') ?? 'ok';
  }

  async detachStandIn(id: string): Promise<void> {
    for (const clone of await readRecords(this.directory)) {
      if (clone.standsInFor !== id) continue;
      await this.detach(clone.id);
      // A detach must work while the node is down. The next read-only mount on this host removes the clone then.
      await removeTemporary(this.options.api, clone.name).catch(() => undefined);
    }
  }

  async use<Value>(id: string, device: string, work: () => Promise<Value>): Promise<Value> {
    const record = await readRecord(this.directory, id);
    const done = record?.device === device ? await whilePinned(device, () => this.hasItsDevice(record), work) : null;
    if (done !== null) return done.value;
    throw new ArchipelagoError('unavailable', `${device} is no longer the device of volume ${id}`, {
      hint: 'another program has unmapped it; try again',
    });
  }

  readOnlyView(id: string, device: string): Promise<string> {
    return this.use(id, device, () => attachReadOnlyView(this.directory, id, device));
  }

  async isMountedAt(id: string, path: string): Promise<boolean> {
    const source = (await mountAt(path))?.source;
    return (await this.devicesOf(id)).some((device) => device === source);
  }

  async removeMountCopies(id: string, path: string): Promise<boolean> {
    for (const device of await this.devicesOf(id)) if (!(await removeMountCopies(device, path))) return false;
    return true;
  }

  listStale(): Promise<RecordedDevice[]> {
    return this.records('stale');
  }

  async list(): Promise<MappedDevice[]> {
    const records = await this.records('current');
    const listed = records.filter(({ standsInFor }) => !records.some(({ id }) => id === standsInFor));
    return Promise.all(
      listed.map(async (record) => {
        const { id, clusterId, name, device, driver, readOnly } = record;
        const parts = [record, ...records.filter(({ standsInFor }) => standsInFor === id)];
        const mounts = (await Promise.all(parts.map((part) => mountsOf(part.device)))).flat();
        return {
          id,
          clusterId,
          name,
          device,
          driver,
          readOnly,
          mounts,
          kept: (await Promise.all(parts.map(isHelperRunning))).every(Boolean),
        };
      }),
    );
  }

  private hasItsDevice(record: DeviceRecord): Promise<boolean> {
    return hasItsDevice(this.directory, record);
  }

  private async records(kind: 'current' | 'stale'): Promise<DeviceRecord[]> {
    const records = await readRecords(this.directory);
    const isCurrent = await Promise.all(records.map((record) => this.hasItsDevice(record)));
    return records.filter((_, index) => isCurrent[index] === (kind === 'current'));
  }

  /** Returns the records of a volume and of its temporary clone. */
  private async partsOf(id: string): Promise<DeviceRecord[]> {
    return (await this.records('current')).filter((record) => record.id === id || record.standsInFor === id);
  }

  private async devicesOf(id: string): Promise<string[]> {
    return (await this.partsOf(id)).map(({ device }) => device);
  }

  /** An NBD device that has failed never serves again. */
  private async hasEnded(record: DeviceRecord): Promise<boolean> {
    return record.driver === 'nbd' && (await connectionStateOf(this.directory, record)) === 'failed';
  }

  private async startFirstHelper(values: HelperValues): Promise<boolean> {
    const cleanUp = () => removeUnrecorded(this.directory, values['id']!);
    if (!(await cleanUp())) return false;
    const driver = this.options.driver ?? 'auto';
    const hasStarted = await startHelper({ ...values, driver }).catch(async (error: unknown) => {
      // A failed cleanup must not hide the cause. The next attach or detach repeats it.
      await cleanUp().catch(() => undefined);
      throw error;
    });
    if (hasStarted) await this.openOnce(values['id']!);
    return hasStarted;
  }

  /** The first open of an NBD device reads its partition table. It must not be that of an unmap without a node. */
  private async openOnce(id: string): Promise<void> {
    const record = await readRecord(this.directory, id);
    if (record?.driver !== 'nbd' || !(await this.hasItsDevice(record))) return;
    await tryRunFor(FREE_TIMEOUT_MS, 'blockdev', '--getsize64', record.device);
  }

  /** Starts the successor of a dead helper, which adopts an NBD device and replaces a loop device. */
  private async replaceHelper(known: DeviceRecord, values: HelperValues): Promise<boolean> {
    if (known.driver === 'fuse') {
      await this.detachView(known);
      return startHelper({ ...values, driver: known.driver });
    }
    // The device stays tied to its open and its cluster, whatever this request says.
    const { name, directory, waitSeconds } = values;
    return startHelper({ ...successorValues(known), name: name!, directory: directory!, waitSeconds: waitSeconds! });
  }

  private async detachView(record: DeviceRecord): Promise<void> {
    const { id, device } = record;
    await detachReadOnlyView(this.directory, id, device, () => this.hasItsDevice(record));
  }

  private remove(record: DeviceRecord): Promise<void> {
    return removeDevice(this.directory, record, this.options.clock);
  }

  private valuesFor(
    { id, name, readOnly, opening, standsInFor, isForMount }: AttachRequest,
    { uri, clusterId, replaced }: Output<'volumeUri'>,
  ): HelperValues {
    const target = parseNbdUri(uri);
    const server = 'socket' in target ? target.socket : `${target.host}:${target.port}`;
    // The node takes all connections with one token for one client. A successor gets it from the record.
    const token = `${isForMount ? 'mount-' : ''}${randomBytes(12).toString('hex')}`;
    return {
      id,
      name,
      readOnly: readOnly ? 'yes' : 'no',
      directory: this.directory,
      server,
      export: ['device', target.exportName, opening, clusterId, replaced ? 'replaced' : '', token].join('/'),
      clusterId,
      ...(opening !== undefined && { opening: String(opening) }),
      ...(standsInFor !== undefined && { standsInFor }),
      // During an upgrade, the pod that starts the helpers may still have version 0.7.0.
      waitSeconds: String(UNLIMITED_WAIT_SECONDS),
    };
  }

  /** Waits until `check` no longer fails with `in-use`. The users of a stale record's device are of no concern. */
  private async whenFree(record: DeviceRecord, check: () => Promise<void>): Promise<void> {
    const { clock } = this.options;
    const retryOn = ({ code }: ArchipelagoError) => code === 'in-use';
    await retryUntil({ clock, timeoutMs: FREE_TIMEOUT_MS, intervalMs: POLL_MS, retryOn }, async () => {
      if (await this.hasItsDevice(record)) await check();
    });
  }
}

async function refuseUsed({ name, device }: DeviceRecord): Promise<void> {
  const user = await userOf(device);
  if (user !== null) throw new ArchipelagoError('in-use', `${device} of volume '${name}' is in use: ${user}`);
}

/** Whether a device is of an earlier open or a previous cluster. Fails if it conflicts with the request otherwise. */
function isSuperseded(known: DeviceRecord, wanted: AttachRequest, values: HelperValues): boolean {
  refuseOtherNode(known, values);
  const isOfEarlierOpen = wanted.opening !== undefined && wanted.opening !== known.opening;
  if (isOfEarlierOpen || isOfOtherCluster(known, values['clusterId'])) return true;
  refuseOtherAccess(known, wanted);
  return false;
}

/** Rejects a record of another node, because another cluster uses the same ids for different volumes. */
function refuseOtherNode({ id, device, server }: DeviceRecord, values: HelperValues): void {
  if (server === values['server']) return;
  throw new ArchipelagoError(
    'conflict',
    `volume ${id} of the node at ${server} is mapped to ${device}, but this request goes to another node`,
    {
      hint: 'use the same node, or set ARCHIPELAGO_MAPPED to a separate directory for each cluster',
    },
  );
}

function refuseOtherAccess(known: DeviceRecord, wanted: AttachRequest): void {
  const { name, device } = known;
  if (known.readOnly === wanted.readOnly) return;
  const how = known.readOnly ? 'read-only' : 'read-write';
  throw new ArchipelagoError('conflict', `'${name}' is already mapped ${how} to ${device}`, { hint: 'unmap it first' });
}
