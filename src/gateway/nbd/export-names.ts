/**
 * The forms of an export name. VOLUME is a name or `id:N`, and never contains a `/`.
 *
 * - `VOLUME`
 * - `pinned/VOLUME/CLUSTER` is served only by the cluster with that id, because the volume ids of a reinstalled cluster
 *   start again.
 * - `guest/id:N/CLUSTER/OPENING` is pinned too, and is for a QEMU that reconnects. NBD announces a size only in the
 *   handshake, so the node closes the connection when the volume has grown. The last part is optional.
 * - `device/VOLUME/OPENING/CLUSTER` is for a host device (`volume map`), which reconnects whenever its connection ends.
 *   OPENING may be empty, and the last two parts are optional. A further part `replaced` is for a read-only device
 *   that was mapped after its volume was replaced, and may be empty too. A last part is a token that identifies the
 *   device for its whole life, and starts with `mount-` if the device was made for a mount.
 * - `rescue/id:N` is for a backup or a rescue export of a snapshot. It also serves the blocks on the damage record.
 * - `import/id:N/RUN` is the only export of an unfinished volume, for the pass RUN of its import.
 *
 * A process must open all its connections to a pinned or guest export before its first request.
 *
 * An export with an OPENING is served only while the node has had the volume open since that opening: after a later
 * one, the client's page cache would be stale.
 */
import type { VolumeId } from '../../base/index.ts';

const PINNED = /^pinned\/([^/]+)\/([^/]+)$/;
const GUEST = /^guest\/(id:\d+)\/([^/]+)(?:\/(\d+))?$/;
const RESCUE = /^rescue\/(id:\d+)$/;
const IMPORT = /^import\/(id:\d+)\/\d+$/;

export function pinnedExportName(id: VolumeId, clusterId: string): string {
  return clusterExportName(`id:${id}`, clusterId);
}

/** The export follows the volume's name, but only within the cluster. */
export function clusterExportName(volume: string, clusterId: string): string {
  return `pinned/${volume}/${clusterId}`;
}

export function guestExportName(id: VolumeId, clusterId: string, opening: number | null = null): string {
  return `guest/id:${id}/${clusterId}${opening === null ? '' : `/${opening}`}`;
}

export function rescueExportName(snapshotId: VolumeId | string): string {
  return `rescue/id:${snapshotId}`;
}

export function isRescueExport(exportName: string): boolean {
  return RESCUE.test(exportName);
}

export function importExportName(id: VolumeId, run: number): string {
  return `import/id:${id}/${run}`;
}

export function isImportExport(exportName: string): boolean {
  return IMPORT.test(exportName);
}

export function isHostDevice(exportName: string): boolean {
  return exportName.startsWith('device/');
}

/** Returns true if the client has chosen a replaced volume knowingly, although it uses the id. */
export function expectsReplaced(exportName: string): boolean {
  return isHostDevice(exportName) && exportName.split('/')[4] === 'replaced';
}

/** Returns the token that identifies a host device, or null. */
export function deviceTokenIn(exportName: string): string | null {
  return (isHostDevice(exportName) && exportName.split('/')[5]) || null;
}

export function isMountToken(token: string): boolean {
  return token.startsWith('mount-');
}

/** Includes the guest export. */
export function isPinnedExport(exportName: string): boolean {
  return PINNED.test(exportName) || isGuestExport(exportName);
}

export function isGuestExport(exportName: string): boolean {
  return GUEST.test(exportName);
}

/** Returns the volume name for the device directory. */
export function volumeOf(exportName: string): string {
  return partsOf(exportName).volume ?? exportName;
}

/** Returns the opening to which the client is bound, or null. */
export function openingIn(exportName: string): number | null {
  const { opening = '' } = partsOf(exportName);
  return opening === '' ? null : Number(opening);
}

/** Returns the id of the cluster to which the client is bound, or null. */
export function clusterIn(exportName: string): string | null {
  return partsOf(exportName).cluster ?? null;
}

function partsOf(exportName: string): Record<'volume' | 'cluster' | 'opening', string | undefined> {
  if (isHostDevice(exportName)) {
    const [, volume, opening, cluster] = exportName.split('/');
    return { volume, cluster, opening };
  }
  const [, volume, cluster, opening] =
    GUEST.exec(exportName) ?? PINNED.exec(exportName) ?? RESCUE.exec(exportName) ?? IMPORT.exec(exportName) ?? [];
  return { volume, cluster, opening };
}
