/**
 * The forms of an export name. VOLUME is a name or `id:N`, and never contains a `/`.
 *
 * - `VOLUME`
 * - `pinned/VOLUME/CLUSTER` is served only by the cluster with that id, because the volume ids of a reinstalled cluster
 *   start again.
 * - `device/VOLUME/OPENING/CLUSTER` is for a host device (`volume map`), which reconnects whenever its connection ends.
 *   It is served only while the node has had the volume open since that opening: after a later one, the host's page
 *   cache would be stale. OPENING may be empty, and the last two parts are optional.
 */
import type { VolumeId } from '../../base/index.ts';

const PINNED = /^pinned\/([^/]+)\/([^/]+)$/;

export function pinnedExportName(id: VolumeId, clusterId: string): string {
  return `pinned/id:${id}/${clusterId}`;
}

export function isHostDevice(exportName: string): boolean {
  return exportName.startsWith('device/');
}

/** Returns the volume name for the device directory. */
export function volumeOf(exportName: string): string {
  return isHostDevice(exportName) ? (exportName.split('/')[1] ?? '') : (PINNED.exec(exportName)?.[1] ?? exportName);
}

/** Returns the opening to which the client is bound, or null. */
export function openingIn(exportName: string): number | null {
  const [, , opening = ''] = isHostDevice(exportName) ? exportName.split('/') : [];
  return opening === '' ? null : Number(opening);
}

/** Returns the id of the cluster to which the client is bound, or null. */
export function clusterIn(exportName: string): string | null {
  return (isHostDevice(exportName) ? exportName.split('/')[3] : PINNED.exec(exportName)?.[2]) ?? null;
}
