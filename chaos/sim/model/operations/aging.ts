/** Operations that age a volume, and those that are most likely to go wrong on an aged one. */
import { ServedVolume } from '../../../../src/volume/serving/served-volume.ts';
import { BLOCK_BYTES, CELL_BYTES, offsetOf } from '../cells.ts';
import type { Disk } from '../model.ts';
import { type ModelBug, replace } from '../planting.ts';
import { FAILED, type Operation, type Run } from '../run.ts';
import { nameForNewDisk, read, remove, resize, snapshot, write } from './volumes.ts';

const MAX_DAYS = 12;
const KEPT_SNAPSHOTS = 4;

/** Favors the oldest volume, so that the operations add up. */
function pickVolume(run: Run): Disk | undefined {
  const volumes = run.model.ofKind('volume');
  return run.random.chance(0.7) ? volumes[0] : run.pick(volumes);
}

/** Each day has a snapshot and a write to the last block. */
async function age(run: Run): Promise<void> {
  const volume = pickVolume(run);
  if (volume === undefined) return;
  for (let days = 1 + run.random.below(MAX_DAYS); days > 0; days--) {
    const snapshots = run.model.ofKind('snapshot');
    if (snapshots.length >= (nameForNewDisk(run) === undefined ? 1 : KEPT_SNAPSHOTS))
      await remove(run, run.pick(snapshots));
    await snapshot(run, volume);
    if (!(await write(run, volume, (Math.ceil(volume.sizeBytes / BLOCK_BYTES) - 1) * BLOCK_BYTES))) return;
    if (run.random.chance(0.3)) await write(run, volume);
  }
}

/** The data beyond the end must not return when the volume grows again. */
async function shrinkWithinBlock(run: Run): Promise<void> {
  const volume = pickVolume(run);
  if (volume === undefined) return;
  const { sizeBytes } = volume;
  await resize(run, volume, offsetOf(run.pick(run.cellsWithin(sizeBytes))!) + CELL_BYTES);
  await resize(run, volume, sizeBytes);
  await read(run, volume);
}

async function diff(run: Run): Promise<void> {
  const { model } = run;
  const [older, newer] = [run.pick(model.ofKind('snapshot')), run.pick(model.disks.values())];
  if (older === undefined || newer === undefined) return;
  run.note('diff', `${older.name} to ${newer.name}`);
  const result = await run.attempt(
    run.anyNode().admin.request('diffVolume', { name: older.name, query: { to: newer.name } }),
    run.mayFail('write', older.logId, newer.logId),
  );
  if (result === FAILED) return;
  for (const cell of run.cellsWithin(newer.sizeBytes)) {
    const at = offsetOf(cell);
    const extent = result.extents.find(({ offset, length }) => offset <= at && at < offset + length);
    if (extent?.zero === false) continue;
    const patched = extent === undefined ? model.contentOf(older).cells[cell]! : [0];
    if (!patched.some((value) => model.contentOf(newer).cells[cell]!.includes(value)))
      run.violate('correct-or-error', `the diff lacks the data of cell ${cell}: ${JSON.stringify(result.extents)}`);
  }
}

export const AGING_OPERATIONS: readonly Operation[] = [
  { name: 'age', weight: 14, perform: age },
  { name: 'shrink within a block', weight: 2, perform: shrinkWithinBlock },
  { name: 'diff', weight: 5, perform: diff },
];

export const AGING_BUGS: readonly ModelBug[] = [
  {
    name: 'shrink-keeps-tail-of-bases',
    mistake: 'a shrink does not zero the tail of a block with several bases',
    seed: 1,
    caughtBy: 'correct-or-error',
    plant: () =>
      replace(ServedVolume.prototype, ServedVolume.prototype.submitToBlock, function (submit, io, index, start) {
        const isTail = io.offset === this.sizeBytes && start > 0;
        if (isTail && (this.pages.entryOf(index)?.sources.length ?? 0) > 2) this.complete(io, null);
        else submit(io, index, start);
      }),
  },
];
