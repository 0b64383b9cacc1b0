/** The store space that a disk gains under a snapshot schedule, and what remains of it without the snapshots. */
import { setTimeout as sleep } from 'node:timers/promises';
import { startManager } from '../../chaos/ceph/cluster.ts';
import type { BenchResult } from '../main.ts';
import { RBD_POOL } from '../support/ceph.ts';
import { note } from '../support/figures.ts';
import { type Undoing, withScope } from '../support/interruptible.ts';
import { age, WRITE_BYTES } from './aging.ts';
import { type Archipelago, type CephStore, startArchipelago } from './archipelago.ts';
import type { Access } from './backend.ts';
import { measureDirectory, measurePools, type StoreSpace } from './counters.ts';
import type { FixtureOptions } from './fixture.ts';
import { RbdImages } from './librbd.ts';
import { MIB, type SpaceLoad } from './loads.ts';
import { formatNumber, printTable } from './report.ts';
import { DiskSupply } from './supply.ts';

const STAGES = ['After the writes', 'After GC', 'After two takeovers', 'Without the snapshots'];
/** Background work counts as finished once the space changes by less than `SETTLED_BYTES` in this time. */
const SETTLED_MS = 3000;
const SETTLED_BYTES = 64 * 1024;
/** At the default rate, the merges of the wide loads take about ten minutes. */
const MAX_SETTLING_ROUNDS = 400;

export interface SpaceOptions extends FixtureOptions {
  readonly restSeconds: number;
}

interface Side {
  readonly access: Access;
  measure(): Promise<StoreSpace>;
  collectGarbage?(): Promise<void>;
  forceTakeover?: Archipelago['forceTakeover'];
}

/** The added space at each of the `STAGES`, or null where a side has no such stage. */
type Growth = readonly (StoreSpace | null)[];

export async function compareSpace(
  signal: AbortSignal,
  load: SpaceLoad,
  ceph: CephStore | null,
  { against, peers, restSeconds }: SpaceOptions,
): Promise<BenchResult[]> {
  if (ceph !== null) await startManager(ceph);
  // Each side ends before the next starts, so that its background work cannot change the next one's figures.
  const measure = (start: (undoing: Undoing) => Side | Promise<Side>) =>
    withScope(signal, async (undoing) => measureGrowth(signal, load, await start(undoing), restSeconds));
  const ours = await measure((undoing) => startOurSide(undoing, null, ceph));
  const others = new Map<string, Growth>();
  if (ceph !== null && peers.includes('librbd'))
    others.set('RBD', await measure((undoing) => createRbdSide(undoing, ceph)));
  if (against !== null) others.set('other checkout', await measure((undoing) => startOurSide(undoing, against, ceph)));
  printGrowth(load, ours, others);
  return [...(others.size > 0 ? others : [[null, []] as const])].flatMap(([name, growth]) =>
    STAGES.map((stage, index) => {
      const [mib, peer] = [toMib(ours[index]) as number, toMib(growth[index])];
      const ratio = peer ? Number((mib / peer).toFixed(3)) : null;
      return { case: [load.name, stage, name ?? []].flat().join(': '), ours: mib, peer, ratio, unit: 'MiB' };
    }),
  );
}

async function startOurSide(undoing: Undoing, checkout: string | null, ceph: CephStore | null): Promise<Side> {
  const { owner, collectGarbage, forceTakeover } = await startArchipelago(undoing, checkout, ceph);
  const measure = async () =>
    ceph === null ? measureDirectory(owner.backend.directory as string) : measurePools(ceph.confFile, 'blocks', 'maps');
  return { access: owner, measure, collectGarbage, forceTakeover };
}

function createRbdSide(undoing: Undoing, { confFile }: CephStore): Side {
  return { access: new RbdImages(confFile, undoing).access('none'), measure: () => measurePools(confFile, RBD_POOL) };
}

async function measureGrowth(signal: AbortSignal, load: SpaceLoad, side: Side, restSeconds: number): Promise<Growth> {
  const [disk] = (await new DiskSupply(signal).provide(side.access, load.state, load.sizeBytes)).disks;
  const before = await side.measure();
  const snapshots = await age(signal, side.access.backend, disk, load);
  const growth: (StoreSpace | null)[] = [];
  const record = ({ bytes, metadataBytes }: StoreSpace) => {
    const added = { bytes: bytes - before.bytes, metadataBytes: metadataBytes - before.metadataBytes };
    note(`${load.name}: ${STAGES[growth.length]}: ${toMib(added)} MiB`);
    growth.push(added);
  };
  record(await side.measure());
  record(await settle(signal, side));
  if (side.forceTakeover) {
    await side.forceTakeover(disk);
    await side.forceTakeover(disk);
    record(await settle(signal, side));
  } else growth.push(null);
  for (const snapshot of snapshots) await snapshot.remove();
  await sleep(restSeconds * 1000, undefined, { signal });
  record(await settle(signal, side));
  return growth;
}

/** Waits for merges and GC, or for the OSD to trim snapshots. */
async function settle(signal: AbortSignal, side: Side): Promise<StoreSpace> {
  for (let round = 0; round < MAX_SETTLING_ROUNDS; round++) {
    await side.collectGarbage?.();
    const before = await side.measure();
    await sleep(SETTLED_MS, undefined, { signal });
    const after = await side.measure();
    if (Math.abs(after.bytes - before.bytes) < SETTLED_BYTES) return after;
  }
  throw new Error('the allocated space keeps changing; give background work more time with --rest');
}

function toMib(space: StoreSpace | null | undefined): number | null {
  return space ? Number((space.bytes / MIB).toFixed(2)) : null;
}

function printGrowth(load: SpaceLoad, ours: Growth, others: ReadonlyMap<string, Growth>): void {
  const format = (bytes: number) => formatNumber(bytes / MIB);
  const { name, title, snapshots, writesPerSnapshot, limitBytes } = load;
  note(`\n${name}: ${title}; ${format(snapshots * writesPerSnapshot * WRITE_BYTES)} MiB written`);
  printTable(
    ['Added MiB (of which metadata)', ...STAGES],
    [['Archipelago', ours] as const, ...others].map(([side, growth]) => [
      side,
      ...growth.map((space) => (space ? `${format(space.bytes)} (${format(space.metadataBytes)})` : '-')),
    ]),
  );
  if (limitBytes === undefined) return;
  const isMissed = ours.some((space) => space !== null && space.bytes > limitBytes);
  note(`\nTarget: ${format(limitBytes)} MiB${isMissed ? ', missed' : ''}`);
}
