/**
 * CSI volume and snapshot ids, of the form `CLUSTER-42`. The number survives a rename. The cluster id is included
 * because another cluster, or a recreated one, uses the same numbers for different volumes.
 */
import { status } from '@grpc/grpc-js';
import type { IdentityView, VolumeInfoView, VolumeView } from '../../api/admin.ts';
import { type AdminClient, volumePath } from '../../api/client.ts';
import { ArchipelagoError } from '../../base/index.ts';
import { Refusal } from './refusal.ts';

/** Returns the topology of a cluster's hosts. Kubernetes schedules pods with its volumes only on those. */
export function topologyOf({ clusterId }: Pick<IdentityView, 'clusterId'>): { segments: Record<string, string> } {
  return { segments: { 'csi.archipelago/cluster': clusterId } };
}

/** Asks a node of the cluster. */
export type Ask = AdminClient['call'];

/** A volume or snapshot that is there. */
export interface Found extends VolumeInfoView {
  /** In the API. */
  readonly path: (operation?: string) => string;
}

const FORM = /^([0-9a-f]{32})-(\d+)$/;

export function thisNode(ask: Ask): Promise<IdentityView> {
  return ask<IdentityView>('GET', '/v1/node');
}

export function volumeIdOf({ clusterId }: Pick<IdentityView, 'clusterId'>, id: VolumeView['id']): string {
  return `${clusterId}-${id}`;
}

/** Returns the number in a CSI id, or null if this driver did not issue the id. */
export function numberIn(volumeId: string): string | null {
  return FORM.exec(volumeId)?.[2] ?? null;
}

/** Like `numberIn`, but rejects an id of another cluster. */
export async function numberOf(ask: Ask, volumeId: string): Promise<string | null> {
  const [, cluster, number] = FORM.exec(volumeId) ?? [];
  if (number === undefined) return null;
  const { clusterId } = await thisNode(ask);
  if (clusterId === cluster) return number;
  throw new Refusal(status.FAILED_PRECONDITION, `${volumeId} belongs to another cluster; this one is ${clusterId}`);
}

/** Looks up a volume or snapshot. Returns null if it does not exist. */
export async function find(ask: Ask, volumeId: string, kind: 'volume' | 'snapshot'): Promise<Found | null> {
  const number = await numberOf(ask, volumeId);
  if (number === null) return null;
  const path = (operation?: string) => volumePath(`id:${number}`, operation);
  try {
    const view = await ask<VolumeInfoView>('GET', path());
    return view.kind === kind ? { ...view, path } : null;
  } catch (error) {
    if (ArchipelagoError.from(error, 'looking for a volume').code !== 'not-found') throw error;
    return null;
  }
}

/** Like `find`, but fails with NOT_FOUND. */
export async function get(ask: Ask, volumeId: string, kind: 'volume' | 'snapshot'): Promise<Found> {
  const found = await find(ask, volumeId, kind);
  if (found === null) throw new Refusal(status.NOT_FOUND, `there is no ${kind} ${volumeId}`);
  return found;
}
