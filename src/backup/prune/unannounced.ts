/**
 * Frees space in a bucket that refuses even an empty deletion list, as most do once they are over their quota.
 *
 * Invariant: when a round has ended, each chunk that a manifest refers to has as many intact files as before.
 *
 * No backup can start or finish while the bucket refuses all files, but it may accept them again at any time. So a
 * round holds the data of its files, deletes them, and then reads the manifests. A backup whose pending manifest comes
 * later finds the files missing. For any other, the round writes the chunks again (docs/design/adr/0033-backups.md).
 */
import { ArchipelagoError, forEachBounded, MAX_BLOCK_BYTES } from '../../base/index.ts';
import { type ChunkFile, hashOf, readChunk, writeChunk } from '../chunks/chunks.ts';
import { MAX_BYTES_IN_FLIGHT, PARALLEL_LOOKUPS, PARALLEL_REQUESTS, type TargetContext } from '../context.ts';
import { MANIFESTS, randomId } from '../target/format.ts';
import { sweepWriters } from './leftovers.ts';
import type { References } from './references.ts';

/** The length of a chunk is unknown before it is read, and may be 64 MiB. */
const PARALLEL_READS = MAX_BYTES_IN_FLIGHT / MAX_BLOCK_BYTES;

interface Round {
  readonly references: References;
  remove(file: ChunkFile): Promise<void>;
  report(): void;
}

/** Takes files from the start of `files`. Returns false, and deletes none, if a backup is running. */
export async function deleteUnannounced(files: ChunkFile[], round: Round, context: TargetContext): Promise<boolean> {
  const { references, report } = round;
  const { target } = context;
  const held = await takeWithData(files, context);
  if ((await sweepWriters(true, context)).running.size > 0) return false;
  await references.update(report);
  await target.sync(MANIFESTS);
  const unreferenced = [...held].filter(([{ name }]) => !references.has(name));
  // Neither a cancellation nor a failed removal may skip the repair.
  const removals = await Promise.allSettled(unreferenced.map(([file]) => round.remove(file)));
  await references.update(() => undefined);
  await forEachBounded(unreferenced, PARALLEL_REQUESTS, async ([{ name }, data]) => {
    if (data === null || !references.has(name)) return;
    await writeChunk(target, hashOf(name), randomId(), data).catch((cause: unknown) => {
      const message = `a new backup in ${target.name} needs a chunk that was deleted, and could not be written again`;
      throw new ArchipelagoError('io-error', message, {
        cause,
        hint: 'run `archipelago backup verify`, then back up again',
      });
    });
  });
  for (const removal of removals) if (removal.status === 'rejected') throw removal.reason;
  return true;
}

/** The data of a missing or damaged file is null. Archived files are unreadable, and wait for a deletion list. */
async function takeWithData(files: ChunkFile[], { target }: TargetContext): Promise<Map<ChunkFile, Buffer | null>> {
  const held = new Map<ChunkFile, Buffer | null>();
  for (let bytes = 0; files.length > 0 && held.size < PARALLEL_LOOKUPS && bytes < MAX_BYTES_IN_FLIGHT; ) {
    const readable = files.splice(0, PARALLEL_READS).filter(({ isArchived }) => !isArchived);
    await forEachBounded(readable, PARALLEL_READS, async (file) => {
      const read = await readChunk(target, file.name);
      const data = read !== null && 'data' in read ? read.data : null;
      held.set(file, data);
      bytes += data?.length ?? 0;
    });
  }
  return held;
}
