/** Idle periods, in which the leader may skip periodic GC scans, and garbage that arises without a command. */
import { ArchipelagoError } from '../../../../src/base/index.ts';
import type { BlockStore } from '../../../../src/blocker/index.ts';
import { ClosedLogs, GcCycle } from '../../../../src/mapper/index.ts';
import { ScanBaseline } from '../../../../src/services/gc/scan-baseline.ts';
import { IO_ZERO } from '../../../../src/volume/device.ts';
import { Host } from '../../host.ts';
import { submit } from '../../ownership/io.ts';
import { BLOCK_BYTES, offsetOf } from '../cells.ts';
import { withDevice } from '../checks.ts';
import type { Cluster } from '../cluster/cluster.ts';
import { type ModelBug, replace } from '../planting.ts';
import type { Operation, Run } from '../run.ts';
import { ensureContainer } from './objects.ts';

/** By then the leader has ended a decision for which it had already called the nodes. */
const SETTLE_MS = 500;

/** Returns the number of block objects, pages and logs that a full scan would delete now, or null if it would fail. */
export async function countGarbage({ faults, log: { registry }, time }: Cluster): Promise<number | null> {
  const dryRun: Partial<BlockStore> = {
    remove: async (_, names) => ({ count: names.length, bytes: 0 }),
    removeLog: async () => undefined,
  };
  const { nextGeneration, nextVolumeId } = registry;
  const cycle = new GcCycle(
    { cycle: 0, nextGeneration, nextVolumeId },
    {
      store: Object.assign(Object.create(faults.plaintext), dryRun),
      bootId: 'boot',
      closed: new ClosedLogs(),
      records: async () => [...registry.records()],
      takeOver: () => Promise.reject(new ArchipelagoError('unavailable', 'a dry run takes no volume over')),
      mayRemove: async () => undefined,
      clock: new Host('checker', time.scheduler, 1, () => undefined).clock,
      maxOperationsPerSecond: 1e9,
      memoryBytes: 1 << 20,
    },
  );
  try {
    await time.until(cycle.run());
    return cycle.progress.freedObjects;
  } catch (error) {
    if (error instanceof ArchipelagoError) return null;
    throw error;
  }
}

/** Garbage stays garbage, so a cycle must come between a dry run that finds some and the next skip. */
async function idle(run: Run): Promise<void> {
  const { cluster, registry } = run;
  const { gc } = cluster.nodes.get(cluster.log.leader!)!.services;
  // The longest period includes a checkpoint of the object index.
  const intervals = run.pick([2, 4, 4, 6, 24])!;
  run.note('idle', `for ${intervals} GC intervals`);
  for (let interval = 0; interval < intervals; interval++) {
    const { cycles } = registry.collection().totals;
    const garbage = await countGarbage(cluster);
    await cluster.time.pass(SETTLE_MS);
    const { skippedTotal } = gc;
    await cluster.time.pass(cluster.settings.gcIntervalMs! - SETTLE_MS);
    if (gc.skippedTotal === skippedTotal || registry.collection().totals.cycles > cycles) continue;
    run.count('checked skip');
    if (garbage !== 0)
      run.violate(
        'skips-no-garbage',
        `a skipped scan would ${garbage === null ? 'fail' : `delete ${garbage} objects`}`,
      );
  }
}

/** A flush would record the end of the log in the registry. */
async function discard(run: Run): Promise<void> {
  const volume = run.pick(run.model.ofKind('volume'));
  if (volume === undefined || run.mayFail('write')) return;
  const owner = run.cluster.nodes.get(run.registry.byId(volume.id)!.owner?.node ?? '') ?? run.anyNode();
  run.note('discard', `the first block of ${volume.name} at ${owner.name}`);
  await run.succeed(withDevice(owner, volume, (device) => submit(device, IO_ZERO, 0, new Uint8Array(BLOCK_BYTES))));
  const content = run.model.contentOf(volume);
  content.cells = content.cells.map((values, cell) => (offsetOf(cell) < BLOCK_BYTES ? [0] : values));
}

/** Does what a gateway does before it dies during an upload. */
async function abandonUpload(run: Run): Promise<void> {
  if (run.mayFail('write') || !(await ensureContainer(run))) return;
  run.note('abandoned upload');
  const generation = await run.succeed(run.anyNode().gateway.ask('openGeneration', {}));
  await run.succeed(run.cluster.faults.store.writeBlock(generation, 0, new Uint8Array(1)));
}

export const IDLE: Operation = { name: 'idle', weight: 0, perform: idle };
export const GARBAGE_SOURCES: readonly Operation[] = [
  { name: 'discard', weight: 15, prelude: ['write', 'snapshot'], perform: discard },
  { name: 'abandoned upload', weight: 8, perform: abandonUpload },
];

export const IDLING_BUGS: readonly ModelBug[] = [
  {
    name: 'skip-ignores-checkpoints',
    mistake: 'the leader skips a GC scan whenever the registry is unchanged',
    seed: 4,
    caughtBy: 'skips-no-garbage',
    plant: () =>
      replace(ScanBaseline.prototype, ScanBaseline.prototype.holds, function () {
        return this.mayHold;
      }),
  },
  {
    name: 'skip-ignores-registry',
    mistake: 'the leader skips a GC scan whenever no node reports a garbage event',
    seed: 4,
    caughtBy: 'skips-no-garbage',
    plant: () => replace(ScanBaseline.prototype, ScanBaseline.prototype.registryChanged, () => undefined),
  },
];
