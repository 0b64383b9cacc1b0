/** A second storage class, and the daily moves into it and out of it. */
import { CLASS_POOLS, ceph, createErasureCodedPool } from '../../ceph/cluster.ts';
import { poll } from './commands.ts';
import type { Fleet, FleetContext } from './guests/fleet.ts';
import type { Site } from './site.ts';

const COLD = 'cold';

/** Its pool is erasure-coded, and stays available while an OSD is down. */
export async function addClass({ cluster, ceph: { confFile } }: Site): Promise<void> {
  await createErasureCodedPool(confFile, CLASS_POOLS.cold, { overwrites: true });
  await ceph(confFile, 'osd', 'pool', 'set', CLASS_POOLS.cold, 'min_size', '2');
  await cluster.json('class', 'create', COLD, '--pool', CLASS_POOLS.cold);
}

/** Moves the day's disks to the second class, and brings the other lasting disks back, so that the class does not grow. */
export async function moveDisks(month: FleetContext, fleet: Fleet): Promise<void> {
  const { request, plan, day } = month;
  const volumes = await request('listVolumes', { query: { kind: 'volume', fields: 'name,class' } });
  const cold = new Set(volumes.filter((volume) => volume.class === COLD).map(({ name }) => name));
  const chosen = [fleet.busy, fleet.permanent].flatMap((disks) =>
    Array.from({ length: plan.turnover / 2 }, (_, place) => disks[(day * plan.turnover + place) % disks.length]!),
  );
  const returning = [...fleet.busy, ...fleet.permanent].filter((disk) => cold.has(disk.name) && !chosen.includes(disk));
  await Promise.all([
    ...[...new Set(chosen)].map(({ name }) => move(month, name, COLD)),
    ...returning.map(({ name }) => move(month, name, 'default')),
  ]);
}

async function move({ request, count, violation }: FleetContext, name: string, target: string): Promise<void> {
  await request('moveVolume', { name, body: { class: target } });
  const status = await poll(
    () => request('moveStatus', { name, query: { waitMs: 2000 } }),
    ({ state }) => state !== 'running',
  );
  if (status.class !== target || status.report?.damagedBlocks !== 0) return violation('move', JSON.stringify(status));
  count('moves');
  count('movedBytes', status.report.movedBytes);
}
