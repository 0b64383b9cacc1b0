/** Searches stored maps for their block objects, without taking ownership. */
import { ArchipelagoError, type Generation, type PageRef, type VolumeId } from '../base/index.ts';
import type { BlockStore, ObjectName } from '../blocker/index.ts';
import { spanOf } from './core/page.ts';
import { PageWalk } from './core/walk.ts';
import { storedJournal } from './stored-map.ts';

export interface BlockSearch {
  /** By block object that was found, the lowest index of a block that refers to it. */
  readonly uses: readonly { readonly name: ObjectName; readonly block: number }[];
  /** The partial blocks whose base is one of them. */
  readonly partials: readonly { readonly base: ObjectName; readonly own: ObjectName }[];
  /** False if a part of the map was unreadable. */
  readonly isComplete: boolean;
}

/** Returns a search for these block objects. Its result for a volume in use may be outdated. */
export function searchFor(store: BlockStore, names: readonly ObjectName[], beforePage?: () => Promise<void>) {
  const wanted = new Map<number, Map<number, ObjectName>>();
  for (const name of names)
    wanted.set(name.generation, (wanted.get(name.generation) ?? new Map()).set(name.index, name));
  return async (root: PageRef | null, logId: VolumeId | null): Promise<BlockSearch> => {
    const found = new Map<ObjectName, number>();
    const partials: BlockSearch['partials'][number][] = [];
    let [previousGeneration, previousBlock] = [0 as Generation, -1];
    const visit = (generation: Generation, index: number, block: number) => {
      const name = wanted.get(generation)?.get(index);
      if (name !== undefined) found.set(name, Math.min(block, found.get(name) ?? block));
      // The base of a partial block is visited directly after its own object.
      if (name !== undefined && block === previousBlock)
        partials.push({ base: name, own: { generation: previousGeneration, index: block } });
      previousGeneration = generation;
      previousBlock = block;
    };
    let isComplete = true;
    try {
      const log = logId === null ? null : await store.readLog(logId);
      const journal = log && storedJournal(log, logId!);
      for (const [block, objects] of journal?.blocks ?? [])
        for (const { generation, index } of objects) visit(generation, index, block);
      const walk = new PageWalk({
        page: () => undefined,
        object: (generation, index, block) => {
          const isReplaced = journal !== null && (journal.blocks.has(block) || block >= journal.droppedFrom);
          if (!isReplaced) visit(generation, index, block);
        },
      });
      walk.add(journal?.checkpoint ? journal.checkpoint.root : root);
      for (let page = walk.next(); page !== null; page = walk.next()) {
        await beforePage?.();
        walk.supply(page, await store.readPage(page.generation, page.sequence));
      }
    } catch (error) {
      // The owner or GC may have replaced what was being read. `volume check` reports a map that is damaged.
      if (!(error instanceof ArchipelagoError) || !['not-found', 'corrupt'].includes(error.code)) throw error;
      isComplete = false;
    }
    const uses = Array.from(found, ([name, block]) => ({ name, block }));
    return { uses: uses.sort((a, b) => a.block - b.block), partials, isComplete };
  };
}

/** Returns the block objects of each entry from `first` to `end`, exclusive: its own one, and then any base. */
export async function objectsOfEntries(store: BlockStore, root: PageRef | null, first: number, end: number) {
  const entries = new Map<number, ObjectName[]>();
  const walk = new PageWalk({
    page: () => undefined,
    object: (generation, index, block) => {
      if (first <= block && block < end) entries.set(block, [...(entries.get(block) ?? []), { generation, index }]);
    },
  });
  walk.add(root);
  for (let page = walk.next(); page !== null; page = walk.next()) {
    if (page.level !== null && (page.first >= end || page.first + spanOf(page.level) <= first)) walk.skip();
    else walk.supply(page, await store.readPage(page.generation, page.sequence));
  }
  return [...entries.values()];
}
