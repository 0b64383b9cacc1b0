/**
 * The checks that precede a writable `volume map`. The node's guard does not protect an unmounted device, and a
 * device's reads never count, so without them a second device would displace the volume's writer at its first write.
 */
import type { VolumeInfoView } from '../../api/admin.ts';
import type { AdminRequest } from '../../api/client/client.ts';
import { ArchipelagoError, type Clock, pause, supports } from '../../base/index.ts';
import type { HostDevices } from './host-devices.ts';
import { attributeOf, hasItsDevice } from './identity.ts';
import { type DeviceRecord, isHelperRunning, isOfOtherCluster, readRecord } from './record.ts';

/** How long a client that has just disconnected may still be listed. */
const DETACH_MS = 1_000;
const POLL_MS = 100;

type Client = VolumeInfoView['attached'][number];
export type AttachedVolume = Pick<VolumeInfoView, 'id' | 'name' | 'hold' | 'attached' | 'manyWriters'>;
export type MapPurpose = 'device' | 'incoming' | 'mount';

export interface MapContext {
  readonly api: AdminRequest;
  readonly clock: Clock;
  readonly devices: HostDevices;
}

export interface MappingHost {
  readonly node: string;
  /** The helper of this host's device of the volume. Null if there is no such device. */
  readonly helperPid: number | null;
}

/**
 * Fails with `in-use` if a new device or a mount would be a second writer. Removes this host's device if it can no
 * longer write, so that the caller maps a new one. Resolves to false if such a device stays because it is in use.
 */
export async function prepareWritableMap(
  { api, clock, devices }: MapContext,
  volume: AttachedVolume,
  purpose: MapPurpose,
): Promise<boolean> {
  if (volume.attached.length === 0) return true;
  const { name: node, clusterId } = await api('identity');
  const deadline = clock.nowMs() + DETACH_MS;
  for (let current = volume; ; current = await api('volumeInfo', { name: `id:${volume.id}` })) {
    // The record is read after the clients, because a concurrent `map` on this host may be creating the device.
    const record = await findDevice(devices, volume.id, clusterId);
    const host = { node, helperPid: record?.helperPid ?? null };
    if (purpose === 'incoming' && record !== null && mayBeDisplaced(current, host) && (await hasWritten(record)))
      return (await removeIfUnused(devices, volume.id)) || canWrite(ownClient(current, host));
    const [other] = conflictingClients(current, host, purpose);
    if (other === undefined) return canWrite(ownClient(current, host)) || removeIfUnused(devices, volume.id);
    // Version 0.7.0 has no --incoming, so a script could not migrate its guests during a rolling upgrade.
    if (purpose === 'device' && !supports((await api('clusterStatus')).level, 'oneWriter')) return true;
    if (clock.nowMs() >= deadline) throw inUseError(volume.name, other, purpose);
    await pause(clock, POLL_MS);
  }
}

/** Returns the clients beside which the volume must not be mapped. */
export function conflictingClients(volume: AttachedVolume, host: MappingHost, purpose: MapPurpose): Client[] {
  const { hold, manyWriters, attached } = volume;
  const own = ownClient(volume, host);
  if (purpose === 'incoming') return [];
  const isMapped = host.helperPid !== null && canWrite(own);
  if (purpose === 'device' && (isMapped || hold.mode !== null || manyWriters)) return [];
  // The mount's exclusive open fails beside another holder, and its error has the remedy for a failed host.
  const isOtherHolder = ({ node }: Client) => node === hold.holder && node !== host.node;
  return attached.filter(
    (client) => client !== own && canWrite(client) && !hold.fenced.includes(client.node) && !isOtherHolder(client),
  );
}

/**
 * Returns true if another client may displace this host's device before the guest arrives. Even the writer is displaced
 * if the source writes for the first time during the migration.
 */
export function mayBeDisplaced(volume: AttachedVolume, host: MappingHost): boolean {
  const own = ownClient(volume, host);
  if (volume.manyWriters || volume.hold.mode === 'shared') return false;
  return volume.attached.some((client) => client !== own && canWrite(client));
}

async function hasWritten({ device }: DeviceRecord): Promise<boolean> {
  const { 6: writtenSectors = '0', 13: discardedSectors = '0' } =
    (await attributeOf(device, 'stat'))?.match(/\d+/g) ?? [];
  return writtenSectors !== '0' || discardedSectors !== '0';
}

/** A node of version 0.7.0 reports none of these fields. */
function canWrite(client: Client | undefined): boolean {
  return !client?.readOnly && client?.standing !== 'refused' && client?.standing !== 'outdated';
}

/** The pids differ if the node runs in a container, or a later helper has adopted the connection. */
function ownClient({ attached }: AttachedVolume, { node, helperPid }: MappingHost): Client | undefined {
  if (helperPid === null) return undefined;
  const candidates = attached.filter((client) => client.node === node && client.isDevice !== false);
  return candidates.find(({ pid }) => pid === helperPid) ?? candidates.find(({ readOnly }) => !readOnly);
}

async function findDevice({ directory }: HostDevices, id: string, clusterId: string): Promise<DeviceRecord | null> {
  const record = await readRecord(directory, id);
  if (record === null || isOfOtherCluster(record, clusterId) || !(await hasItsDevice(directory, record))) return null;
  // A loop device has no connection without its helper, and is replaced.
  return record.driver === 'nbd' || (await isHelperRunning(record)) ? record : null;
}

async function removeIfUnused(devices: HostDevices, id: string): Promise<boolean> {
  try {
    await devices.detach(id);
    return true;
  } catch (error) {
    if (error instanceof ArchipelagoError && error.code === 'in-use') return false;
    throw error;
  }
}

function inUseError(name: string, { node, address, pid, isDevice }: Client, purpose: MapPurpose): ArchipelagoError {
  const client = isDevice ? 'a device' : pid === undefined ? `the client ${address}` : `process ${pid}`;
  const alternatives =
    purpose === 'mount'
      ? 'to read its files, mount a snapshot'
      : 'add --read-only to read it, or --incoming for a live migration to this host';
  return new ArchipelagoError('in-use', `volume '${name}' is attached for writing by ${client} at node ${node}`, {
    hint: `${isDevice ? 'unmap it there' : 'stop that client'} first; ${alternatives}`,
  });
}
