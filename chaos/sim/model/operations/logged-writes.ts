/** Operations that leave acknowledged data only in a write log, and those that must not overlook it. */
import { type ArchipelagoError, type PageRef, settleAll } from '../../../../src/base/index.ts';
import { samePage } from '../../../../src/mapper/index.ts';
import { IO_WRITE } from '../../../../src/volume/index.ts';
import { ContentRoots } from '../../../../src/volume/serving/content-roots.ts';
import { ServedLog } from '../../../../src/volume/serving/served-log.ts';
import { submit } from '../../ownership/io.ts';
import { BLOCK_BYTES, bytesOf, type Cells, offsetOf } from '../cells.ts';
import { withDevice } from '../checks.ts';
import { type ModelBug, replace } from '../planting.ts';
import { FAILED, type Operation, type Run } from '../run.ts';
import { wait } from './maintenance.ts';
import { remove, snapshot, write } from './volumes.ts';

/** Writes to different cells concurrently, without a flush. */
async function writeBurst(run: Run): Promise<void> {
  const volume = run.pick(run.model.ofKind('volume'));
  if (volume === undefined || !(await write(run, volume))) return;
  const cells = run.cellsWithin(volume.sizeBytes).filter(() => run.random.chance(0.4));
  const content = run.model.contentOf(volume);
  const node = run.anyNode();
  run.note('write burst', `to cells ${cells.join(', ')} of ${volume.name} at ${node.name}`);
  const writing = withDevice(node, volume, (device) =>
    settleAll(
      cells.map(async (cell) => {
        const value = run.uniqueNumber();
        content.cells = content.cells.with(cell, [...content.cells[cell]!, value]);
        await submit(device, IO_WRITE, offsetOf(cell), bytesOf(value));
        content.cells = content.cells.with(cell, [value]);
        content.written.add(cell);
        content.unshared.add(cell);
        run.count('acknowledged write');
      }),
    ),
  );
  await run.attempt(writing, run.mayFail('write', volume.logId));
  content.writtenAt = run.position;
}

/** A snapshot as a backup records it. It may have been removed since. */
interface RecordedSnapshot {
  readonly name: string;
  readonly root: PageRef | null;
  readonly cells: Cells;
}

function recordSnapshots({ model, registry }: Run): RecordedSnapshot[] {
  return model
    .ofKind('snapshot')
    .map((disk) => ({ name: disk.name, root: registry.byId(disk.id)!.root, cells: model.contentOf(disk).cells }));
}

/** Restores and `standby cleanup` discard a volume that has the root of a snapshot. */
async function compareRoots(
  run: Run,
  volume = run.pick(run.model.ofKind('volume')),
  snapshots = recordSnapshots(run),
): Promise<void> {
  if (volume === undefined) return;
  const node = run.cluster.nodes.get(run.registry.byId(volume.id)!.owner?.node ?? '') ?? run.anyNode();
  run.note('compare roots', `of ${volume.name} at ${node.name}`);
  const request = node.data.devices.afterBarrier(() => node.data.services.volumes.roots(volume.id));
  const roots = await run.attempt(request.catch(ignoreHandover), run.mayFail('write', volume.logId));
  if (roots === FAILED) return;
  if (roots.length > 1) run.count('content root');
  const current = run.model.contentOf(volume).cells;
  for (const { name, cells } of snapshots.filter(({ root }) => roots.some((each) => samePage(each, root)))) {
    run.count('equal roots');
    const differs = (cell: number) => !current[cell]!.some((value) => cells[cell]!.includes(value));
    const cell = run.cellsWithin(volume.sizeBytes).find(differs);
    if (cell !== undefined)
      run.violate('correct-or-error', `${volume.name} has the root of ${name}, but cell ${cell} differs`);
  }
}

/** The volume may be on its way to the node of its last client. */
function ignoreHandover(error: ArchipelagoError): [] {
  if (error.code !== 'stale-epoch') throw error;
  return [];
}

/** A merge changes a map that still equals a removed snapshot, possibly while the log has the first write after it. */
async function mergeAfterSnapshot(run: Run): Promise<void> {
  const volume = run.pick(run.model.ofKind('volume'));
  if (volume === undefined) return;
  const lastBlockBytes = (Math.ceil(volume.sizeBytes / BLOCK_BYTES) - 1) * BLOCK_BYTES;
  const snapshots: RecordedSnapshot[] = [];
  for (let count = 2 + run.random.below(4); count > 0; count--) {
    await write(run, volume, lastBlockBytes);
    await snapshot(run, volume);
    snapshots.push(...recordSnapshots(run));
    for (const taken of run.model.ofKind('snapshot')) if (taken.originId === volume.id) await remove(run, taken);
  }
  // The merge starts after two scans, and the write stays in the log for five seconds.
  await wait(run, run.pick([8, 17, 17, 19, 30])!);
  if (run.random.chance(0.7)) await write(run, volume);
  await wait(run, 5);
  await compareRoots(run, volume, snapshots);
}

export const LOGGED_WRITES: readonly Operation[] = [
  { name: 'write burst', weight: 14, perform: writeBurst },
  { name: 'compare roots', weight: 5, prelude: ['snapshot', 'write'], perform: compareRoots },
  { name: 'merge after snapshot', weight: 4, perform: mergeAfterSnapshot },
];

const servedLog = ServedLog.prototype;

export const LOGGED_WRITE_BUGS: readonly ModelBug[] = [
  {
    name: 'root-lacks-logged-writes',
    mistake: 'an owner returns the root of its map without draining the write log',
    seed: 5,
    caughtBy: 'correct-or-error',
    plant: () => replace(servedLog, servedLog.drain, async () => {}),
  },
  {
    name: 'snapshot-lacks-logged-writes',
    mistake: 'a snapshot or a shrink stops the volume without draining the write log',
    seed: 2,
    caughtBy: 'correct-or-error',
    plant() {
      const restores = [
        replace(servedLog, servedLog.suspend, async () => {}),
        replace(servedLog, servedLog.expectDrained, () => {}),
      ];
      return () => {
        for (const restore of restores) restore();
      };
    },
  },
  {
    name: 'content-root-despite-logged-writes',
    mistake: 'a merge records a content root while the write log has a later write',
    seed: 3,
    caughtBy: 'correct-or-error',
    plant() {
      const original = Object.getOwnPropertyDescriptor(ContentRoots.prototype, 'isDue')!;
      Object.defineProperty(ContentRoots.prototype, 'isDue', {
        get(this: ContentRoots) {
          return this['map'].snapshotRoot !== null && this['responses'].changesInFlight === 0;
        },
      });
      return () => Object.defineProperty(ContentRoots.prototype, 'isDue', original);
    },
  },
];
