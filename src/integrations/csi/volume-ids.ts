/**
 * How Kubernetes knows a volume or snapshot: `CLUSTER-42`. The number stays when it is renamed, and the cluster is
 * named because another one, or the same made anew, has other volumes of the same numbers.
 */
import { status } from '@grpc/grpc-js';
import type { IdentityView, VolumeInfoView, VolumeView } from '../../api/admin.ts';
import { type AdminClient, volumePath } from '../../api/client.ts';
import { ArchipelagoError } from '../../base/index.ts';
import { Refusal } from './refusal.ts';

/** Which hosts have a node of a cluster: Kubernetes runs pods with volumes on those alone. */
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

/** The number in it; null for what this driver has never called a volume. */
export function numberIn(volumeId: string): string | null {
  return FORM.exec(volumeId)?.[2] ?? null;
}

/** The same, but refuses what is of another cluster. */
export async function numberOf(ask: Ask, volumeId: string): Promise<string | null> {
  const [, cluster, number] = FORM.exec(volumeId) ?? [];
  if (number === undefined) return null;
  const { clusterId } = await thisNode(ask);
  if (clusterId === cluster) return number;
  throw new Refusal(status.FAILED_PRECONDITION, `${volumeId} is of another cluster than this one, ${clusterId}`);
}

/** Null where there is none such any more. */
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

/** The same of what has to be there. */
export async function get(ask: Ask, volumeId: string, kind: 'volume' | 'snapshot'): Promise<Found> {
  const found = await find(ask, volumeId, kind);
  if (found === null) throw new Refusal(status.NOT_FOUND, `there is no ${kind} ${volumeId}`);
  return found;
}
