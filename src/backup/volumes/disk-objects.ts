/** Restores the objects that were copies of snapshots. They have no lineage, so content identifies their relatives. */
import { forEachBounded } from '../../base/index.ts';
import type { DiskObject } from '../objects/requests.ts';
import { type BranchRestorer, isLocalFailure, PARALLEL_BRANCHES } from './branch-restorer.ts';
import { isPending, type PlannedItem } from './plan.ts';
import { sampleOf } from './reading.ts';

const SAMPLED_CHUNKS = 64;

/** The objects that were copied from one snapshot, and have one storage class. */
export interface DiskCopies {
  readonly disks: readonly DiskObject[];
  /** The item that has most of their blocks. */
  relative: PlannedItem | null;
}

export async function findRelatives(
  disks: readonly DiskObject[],
  items: readonly PlannedItem[],
  restorer: BranchRestorer,
): Promise<DiskCopies[]> {
  const usable = items.filter((item) => isPending(item) || item.localId !== null);
  const all: DiskCopies[] = [];
  const searches: { copies: DiskCopies; chunks: [number, string][]; score: number }[] = [];
  const keyOf = (disk: DiskObject) => `${disk.snapshotRoot} ${disk.size} ${disk.blockSize} ${disk.class ?? ''}`;
  for (const equal of Map.groupBy(disks, keyOf).values()) {
    const disk = equal[0]!;
    const same = usable.find((item) => item.header.snapshotRoot === disk.snapshotRoot && mayLend(item, equal));
    const copies = { disks: equal, relative: same ?? null };
    await failingDisks(equal, async () => {
      if (!same) searches.push({ copies, chunks: sampleOf([...(await disk.readTable())], SAMPLED_CHUNKS), score: 0 });
      all.push(copies);
    });
  }
  await forEachBounded(searches.length > 0 ? usable : [], PARALLEL_BRANCHES, async (item) => {
    const [manifest] = await restorer.readSamples([item]);
    for (const search of searches) {
      const { copies, chunks } = search;
      if (manifest === undefined || !mayLend(item, copies.disks)) continue;
      const equal = chunks.filter(([index, hash]) => manifest.table.get(index) === hash).length;
      // Scattered writes may have changed every chunk, and the size is then the only evidence.
      const score = 2 * equal + Number(item.header.size === copies.disks[0]!.size);
      if (score > search.score) [search.score, copies.relative] = [score, item];
    }
  });
  return all;
}

/** The clones of an object are restored after it. Its data must be in the class that it records. */
const mayLend = ({ header, description, localId }: PlannedItem, disks: readonly DiskObject[]) =>
  header.blockSize === disks[0]!.blockSize &&
  description.class === disks[0]!.class &&
  (localId !== null || disks.every(({ path }) => path !== description.image));

export function restoreDiskCopies({ disks, relative }: DiskCopies, restorer: BranchRestorer): Promise<void> {
  const waiting = new Set(disks);
  const { size, blockSize, class: className } = disks[0]!;
  return failingDisks(waiting, () =>
    restorer.withSeed(relative, (base) =>
      restorer.stage({ size, blockSize, name: 'object', class: className }, base, async (hidden) => {
        for (const disk of disks) {
          const header = { size, chunkSize: disk.chunkSize };
          const { problem } = await hidden.fill({ header, table: await disk.readTable() }, true);
          if (problem !== null) disk.fail(problem);
          else await failingDisks([disk], async () => disk.attach((await hidden.snapshot()).snapshotId));
          waiting.delete(disk);
        }
      }),
    ),
  );
}

function failingDisks(disks: Iterable<DiskObject>, work: () => Promise<void>): Promise<void> {
  return work().catch((error: unknown) => {
    if (!isLocalFailure(error)) throw error;
    for (const disk of disks) disk.fail(error.message);
  });
}
