/** Finds the volumes and snapshots that share a damaged block of an object, because they were cloned from it. */
import { ArchipelagoError } from '../../base/index.ts';
import type { BlockStore, ObjectName } from '../../blocker/index.ts';
import { PageWalk, storedJournal } from '../../mapper/index.ts';
import { logOf } from '../../registry/generations.ts';
import type { VolumeRecord } from '../../registry/index.ts';

/**
 * Returns the offset of a block whose map entry refers to a damaged block, or null. The result for a volume in use may
 * be outdated. `pace` is awaited before each page.
 */
export async function findDamagedBlock(
  store: BlockStore,
  record: VolumeRecord,
  isDamaged: (block: ObjectName) => boolean,
  pace: () => Promise<void>,
): Promise<number | null> {
  const found: number[] = [];
  try {
    const log = record.kind === 'snapshot' ? null : await store.readLog(logOf(record));
    const journal = log && storedJournal(log, logOf(record));
    for (const [block, names] of journal?.blocks ?? []) if (names.some(isDamaged)) found.push(block);
    const isReplaced = (block: number) =>
      journal !== null && (journal.blocks.has(block) || block >= journal.droppedFrom);
    const walk = new PageWalk({
      page: () => undefined,
      object: (generation, index, block) => {
        if (isDamaged({ generation, index }) && !isReplaced(block)) found.push(block);
      },
    });
    walk.add(journal?.checkpoint ? journal.checkpoint.root : record.root);
    for (let page = walk.next(); page !== null && found.length === 0; page = walk.next()) {
      await pace();
      walk.supply(page, await store.readPage(page.generation, page.sequence));
    }
  } catch (error) {
    // The owner or GC may have replaced what was being read. `volume check` reports a map that is damaged.
    if (!(error instanceof ArchipelagoError) || !['not-found', 'corrupt'].includes(error.code)) throw error;
  }
  return found[0] === undefined ? null : found[0] * record.blockSizeBytes;
}
