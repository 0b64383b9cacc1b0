/** Once every retention is reached, a day must leave nothing behind. The month soak cannot wait for hours to pass. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { makeDeterministic } from '../../../chaos/sim/model/backups/determinism.ts';
import { BackupProcess } from '../../../chaos/sim/model/backups/process.ts';
import { BoundedMap } from '../../../src/base/index.ts';
import { ObjectCache } from '../../../src/blocker/object-cache.ts';
import { IndexOwner } from '../../../src/objects/index/index-owner.ts';
import { RecordOrder } from '../../../src/registry/record-order.ts';
import { takeCensus } from './census.ts';
import { AgingSite } from './site.ts';

const SETTLED_DAY = 4;
const OBSERVED_DAYS = 4;
/** These have limits that a few days do not reach. */
const BOUNDED = [BoundedMap, ObjectCache, RecordOrder];

/** Counts the objects of the nodes, which include the registry and the store, and all timers, records and files. */
async function takeInventory({ cluster, run }: AgingSite, indexOwners: IndexOwner[]): Promise<Map<string, number>> {
  const { scheduler } = cluster.time;
  const nodes = [...cluster.nodes.values()];
  // The simulation keeps its history, and the handles of processes that have ended.
  const simulation = new Set<object>([
    cluster,
    scheduler,
    ...nodes.map(({ jobSockets }) => jobSockets),
    ...Array.from(cluster.faults.logs.values(), (log) => Reflect.get(log, 'open')),
  ]);
  const counts = takeCensus(
    [...nodes, ...indexOwners],
    (value) => simulation.has(value) || BOUNDED.some((type) => value instanceof type),
  );
  const { table } = indexOwners.findLast((owner) => owner['present'] !== null)!['present']!;
  const { entries } = await run.succeed(table.scan({ from: Buffer.from('a'), to: Buffer.from('z'), limit: 1000 }));
  for (const name of [
    ...entries.map(({ key }) => `index record ${String.fromCharCode(key[0]!)}`),
    ...[...run.model.target.files.keys()].map((key) => `target ${key.split('/')[0]}`),
    ...scheduler['heap'].filter((task) => isPending(task)).map(() => 'timer'),
  ])
    counts.set(name, (counts.get(name) ?? 0) + 1);
  return counts;
}

function isPending(task: object): boolean {
  const { cancelled, life, host } = task as { cancelled: boolean; life: number; host: { life: number } };
  return !cancelled && life === host.life;
}

it('leaves nothing of a day in memory, the registry, the store, the object index or the backup target', async () => {
  const site = new AgingSite();
  const indexCalls = vi.spyOn(IndexOwner.prototype, 'handle');
  // This site keeps no model of its data.
  vi.spyOn(BackupProcess.prototype as unknown as { recordBackup(): void }, 'recordBackup').mockReturnValue();
  onTestFinished(makeDeterministic());
  onTestFinished(() => {
    for (const name of site.cluster.names) site.cluster.kill(name);
    vi.restoreAllMocks();
  });
  const inventoryOn = async (day: number) => {
    await site.liveUntil(day);
    return takeInventory(site, indexCalls.mock.contexts as IndexOwner[]);
  };
  await site.start();
  const before = await inventoryOn(SETTLED_DAY);
  const after = await inventoryOn(SETTLED_DAY + OBSERVED_DAYS);
  const growth = [...after].map(([name, count]) => [name, count - (before.get(name) ?? 0)] as const);
  expect(Object.fromEntries(growth.filter(([, added]) => added >= OBSERVED_DAYS))).toEqual({
    // One empty file for each backup that died while it wrote its manifest, because that write may still take effect.
    'target unconfirmed': OBSERVED_DAYS,
  });
});
