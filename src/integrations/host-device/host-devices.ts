import type { Output } from '../../api/admin.ts';
import type { AdminRequest } from '../../api/client/client.ts';
import { ArchipelagoError, type Clock, pause, retryUntil } from '../../base/index.ts';
import { parseNbdUri } from '../../nbd/uri.ts';
import { startHelper } from './device-helper.ts';
import { mountAt } from './mounts.ts';
import { makePrivateDirectory } from './private-directory.ts';
import { attachReadOnlyView, detachReadOnlyView } from './read-only-view.ts';
import {
  type DeviceRecord,
  type HostDeviceDriver,
  isHelperRunning,
  isOfOtherCluster,
  readRecord,
  readRecords,
} from './record.ts';
import { removeTemporary } from './temporary-volumes.ts';
import { mountsOf, userOf } from './users.ts';

const DEFAULT_DIRECTORY = '/run/archipelago/mapped';
const POLL_MS = 50;
/** How long to wait for a helper that another process started. It may have to wait for the volume to get an owner. */
const START_TIMEOUT_MS = 60_000;
/** How long to wait for a device to become unused: udev briefly opens each device after a write. */
const FREE_TIMEOUT_MS = 3_000;
const END_TIMEOUT_MS = 30_000;

export interface MappedDevice {
  readonly id: string;
  /** Null if the device was mapped below feature level 6. */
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
   * `in-use` while the device is in use.
   */
  detach(id: string, clusterId?: string): Promise<void>;
  /** Detaches and removes the temporary clone of a volume, if it has one. */
  detachStandIn(id: string): Promise<void>;
  /** Returns a second, read-only device for an attached volume. It is detached with the volume. */
  readOnlyView(id: string, device: string): Promise<string>;
  /** Whether the topmost mount at the path is from the device of the volume, or from that of its temporary clone. */
  isMountedAt(id: string, path: string): Promise<boolean>;
  list(): Promise<MappedDevice[]>;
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
    this.directory = options.directory ?? (process.env['ARCHIPELAGO_MAPPED'] || DEFAULT_DIRECTORY);
  }

  async attach(volume: AttachRequest): Promise<{ device: string; driver: HostDeviceDriver }> {
    const { clock } = this.options;
    const deadline = clock.nowMs() + START_TIMEOUT_MS;
    // Address the volume by id: when the helper reconnects, the name may belong to another volume.
    const location = await this.options.api('volumeUri', { name: `id:${volume.id}` });
    await makePrivateDirectory(this.directory);
    for (;;) {
      const known = await readRecord(this.directory, volume.id);
      // A new helper finds the device of a dead one by its export name, which must therefore stay as it is.
      const values = this.valuesFor(volume, location, known?.clusterId === null ? undefined : location.clusterId);
      if (known !== null) {
        refuseOtherNode(known, values);
        const isOfEarlierOpen = volume.opening !== undefined && volume.opening !== known.opening;
        if (isOfEarlierOpen || isOfOtherCluster(known, location.clusterId)) {
          await this.detach(volume.id);
          continue;
        }
        refuseOtherAccess(known, volume);
        if (await isHelperRunning(known)) return { device: known.device, driver: known.driver };
      }
      // Only a helper with the same driver can take over the device of a dead one.
      if (await startHelper({ ...values, driver: known?.driver ?? this.options.driver ?? 'auto' })) continue;
      // Another process won the race, and its helper is not ready yet.
      if (clock.nowMs() >= deadline)
        throw new ArchipelagoError('timeout', `timed out waiting for another process to map '${volume.name}'`);
      await pause(clock, POLL_MS);
    }
  }

  async detach(id: string, clusterId?: string): Promise<void> {
    const { clock } = this.options;
    const record = await readRecord(this.directory, id);
    if (record !== null && isOfOtherCluster(record, clusterId)) return;
    await this.detachStandIn(id);
    if (record === null) return;
    await detachReadOnlyView(this.directory, id, record.device);
    await this.whenFree(record);
    if (await isHelperRunning(record)) process.kill(record.helperPid, 'SIGTERM');
    else await startHelper({ directory: this.directory, id, forget: 'yes' });
    const isGone = async () => (await readRecord(this.directory, id))?.helperPid !== record.helperPid;
    if (await retryUntil({ clock, timeoutMs: END_TIMEOUT_MS, intervalMs: POLL_MS }, isGone)) return;
    const hint = 'it may be in use again';
    throw new ArchipelagoError('timeout', `timed out waiting for ${record.device} to be removed`, { hint });
  }

  async detachStandIn(id: string): Promise<void> {
    for (const clone of await readRecords(this.directory)) {
      if (clone.standsInFor !== id) continue;
      await this.detach(clone.id);
      // A detach must work while the node is down. The next read-only mount on this host removes the clone then.
      await removeTemporary(this.options.api, clone.name).catch(() => undefined);
    }
  }

  readOnlyView(id: string, device: string): Promise<string> {
    return attachReadOnlyView(this.directory, id, device);
  }

  async isMountedAt(id: string, path: string): Promise<boolean> {
    const source = (await mountAt(path))?.source;
    return (await readRecords(this.directory)).some(
      (record) => record.device === source && (record.id === id || record.standsInFor === id),
    );
  }

  async list(): Promise<MappedDevice[]> {
    const records = await readRecords(this.directory);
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

  private valuesFor(
    { id, name, readOnly, opening, standsInFor }: AttachRequest,
    { uri, reconnectSeconds = 300 }: Output<'volumeUri'>,
    clusterId: string | undefined,
  ): Record<string, string> {
    const target = parseNbdUri(uri);
    const server = 'socket' in target ? target.socket : `${target.host}:${target.port}`;
    return {
      id,
      name,
      readOnly: readOnly ? 'yes' : 'no',
      directory: this.directory,
      server,
      export: ['device', target.exportName, opening, clusterId].join('/').replace(/\/+$/, ''),
      ...(clusterId !== undefined && { clusterId }),
      ...(opening !== undefined && { opening: String(opening) }),
      ...(standsInFor !== undefined && { standsInFor }),
      waitSeconds: String(reconnectSeconds),
    };
  }

  private async whenFree({ name, device }: DeviceRecord): Promise<void> {
    const { clock } = this.options;
    const retryOn = ({ code }: ArchipelagoError) => code === 'in-use';
    await retryUntil({ clock, timeoutMs: FREE_TIMEOUT_MS, intervalMs: POLL_MS, retryOn }, async () => {
      const user = await userOf(device);
      if (user !== null) throw new ArchipelagoError('in-use', `${device} of volume '${name}' is in use: ${user}`);
    });
  }
}

/** Rejects a record of another node, because another cluster uses the same ids for different volumes. */
function refuseOtherNode({ id, device, server }: DeviceRecord, values: Readonly<Record<string, string>>): void {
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
