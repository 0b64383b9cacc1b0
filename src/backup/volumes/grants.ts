/** A restore returns only the NBD grants that every later record of the volume also has. */
import type { VolumeDescription } from '../../api/volumes/descriptions.ts';
import type { ClusterContext } from '../context.ts';
import { listHeaders } from '../history/list.ts';
import { refuseUnknown } from '../history/order-doubts.ts';
import type { Header } from '../manifest.ts';
import { describeBackup } from './items.ts';
import { describeCluster } from './plan.ts';

type Grants = VolumeDescription['access'];
type LaterRecord = Pick<VolumeDescription, 'id' | 'access'>;

export const hasGrants = ({ access }: VolumeDescription): boolean => access.length > 0;

/** All ids are those of the backed-up cluster. */
export function narrowGrants(
  volumes: readonly VolumeDescription[],
  later: readonly LaterRecord[],
): VolumeDescription[] {
  const byId = Map.groupBy(later, ({ id }) => id);
  return volumes.map((volume) => ({ ...volume, access: (byId.get(volume.id) ?? []).reduce(intersect, volume.access) }));
}

function intersect(grants: Grants, { access }: LaterRecord): Grants {
  return grants.flatMap(({ client, readOnly, snapshots }) => {
    const later = access.find((each) => each.client === client);
    return later ? { client, readOnly: readOnly || later.readOnly, snapshots: snapshots && later.snapshots } : [];
  });
}

/** Version 0.4.0 recorded no grants, and a catalog has its own. */
export const recordsIn = (headers: readonly Header[]): LaterRecord[] =>
  headers.filter(({ settings }) => settings).map(describeBackup);

/** Returns the originals and the restored counterparts in this cluster's trash, and those among `present`. */
export async function readCounterparts(
  clusterId: string,
  present: readonly VolumeDescription[],
  context: ClusterContext,
): Promise<LaterRecord[]> {
  const isSameCluster = (await context.client.request('identity')).clusterId === clusterId;
  return [...present, ...(await describeTrash(context))].flatMap(({ id, access, restoredFrom }) => [
    ...(isSameCluster ? [{ id, access }] : []),
    ...(restoredFrom?.clusterId === clusterId ? [{ id: restoredFrom.id, access }] : []),
  ]);
}

export async function describeTrash({ client, signal }: ClusterContext): Promise<VolumeDescription[]> {
  const all: VolumeDescription[] = [];
  for (;;) {
    const query = { trashedAfter: all.at(-1)?.id ?? '0' };
    const page = await client.request('describeVolumes', { query }, { signal });
    if (page.length === 0) return all;
    all.push(...page);
  }
}

/** Returns the grants of a backup that is restored by itself. */
export async function remainingGrants(header: Header, acceptsLoss: boolean, context: ClusterContext): Promise<Grants> {
  const { headers, timeline, unreadable } = await listHeaders(context);
  if (!acceptsLoss) await refuseUnknown(unreadable, header, context);
  const own = headers.filter(({ clusterId }) => clusterId === header.clusterId);
  const isListed = own.some(({ id }) => id === header.id);
  const later = own.filter((each) =>
    isListed ? timeline.compare(each, header) > 0 : each.createdAt > header.createdAt,
  );
  const present = await readCounterparts(header.clusterId, await describeCluster(context), context);
  return narrowGrants([describeBackup(header)], [...recordsIn(later), ...present])[0]!.access;
}

/** Returns warnings about the grants that were withheld, and about those that return. */
export function describeGrants(backedUp: Grants, restored: Grants): string[] {
  const isWhole = (grant: Grants[number]) =>
    restored.some(({ client, readOnly, snapshots }) => {
      return client === grant.client && readOnly === grant.readOnly && snapshots === grant.snapshots;
    });
  const revoked = backedUp.filter((grant) => !isWhole(grant));
  const clientsOf = (grants: Grants) => grants.map(({ client }) => `'${client}'`).join(', ');
  return [
    revoked.length > 0 &&
      `the NBD access of ${clientsOf(revoked)} was revoked or reduced after the backup, and stays so; ` +
        '`archipelago access grant` gives it again',
    restored.length > 0 && `the NBD access of ${clientsOf(restored)} returns; repeat any later revocation`,
  ].flatMap((warning) => warning || []);
}
