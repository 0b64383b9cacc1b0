/** Searches stored maps for their block objects, without taking ownership. */
import { ArchipelagoError, type Generation, type PageRef, type VolumeId } from '../base/index.ts';
import type { BlockStore, ObjectName } from '../blocker/index.ts';
import { type BlockEntry, objectsOf } from './core/entry.ts';
import { spanOf } from './core/levels.ts';
import { PageWalk } from './core/walk.ts';
import { storedJournal } from './stored-map.ts';

export interface BlockSearch {
  /** By block object that was found, the lowest index of a block that refers to it. */
  readonly uses: readonly { readonly name: ObjectName; readonly block: number }[];
  /** False if a part of the map was unreadable. */
  readonly isComplete: boolean;
}

/**
 * Returns a search for these block objects. Its result for a volume in use may be outdated. It adds the entries that
 * have one of them as a base to `partials`.
 */
export function searchFor(store: BlockStore, names: readonly ObjectName[], beforePage?: () => Promise<void>) {
  const wanted = new Map<number, Map<number, ObjectName>>();
  for (const name of names)
    wanted.set(name.generation, (wanted.get(name.generation) ?? new Map()).set(name.index, name));
  return async (root: PageRef | null, logId: VolumeId | null, partials?: BlockEntry[]): Promise<BlockSearch> => {
    const found = new Map<ObjectName, number>();
    const visit = (generation: Generation, index: number, block: number) => {
      const name = wanted.get(generation)?.get(index);
      if (name !== undefined) found.set(name, Math.min(block, found.get(name) ?? block));
    };
    const visitEntry = (entry: BlockEntry) => {
      if (entry.sources.some(({ generation, index }, position) => position > 0 && wanted.get(generation)?.has(index)))
        partials?.push(entry);
    };
    let isComplete = true;
    try {
      const log = logId === null ? null : await store.readLog(logId);
      const journal = log && storedJournal(log, logId!);
      for (const [block, entry] of journal?.blocks ?? []) {
        for (const { generation, index } of objectsOf(entry)) visit(generation, index, block);
        if (entry !== null) visitEntry(entry);
      }
      const isCurrent = (block: number) =>
        journal === null || (block < journal.droppedFrom && !journal.blocks.has(block));
      const walk = new PageWalk({
        page: () => undefined,
        object: (generation, index, block) => isCurrent(block) && visit(generation, index, block),
        partial: (entry, block) => isCurrent(block) && visitEntry(entry),
      });
      walk.add(journal?.checkpoint ? journal.checkpoint.root : root);
      for (let page = walk.next(); page !== null; page = walk.next()) {
        await beforePage?.();
        walk.supply(page, await store.readPage(page.generation, page.sequence));
      }
    } catch (error) {
      // The owner or GC may have replaced what was being read. `volume check` reports a map that is damaged.
      if (!(error instanceof ArchipelagoError) || !['not-found', 'corrupt', 'io-error'].includes(error.code))
        throw error;
      isComplete = false;
    }
    const uses = Array.from(found, ([name, block]) => ({ name, block }));
    return { uses: uses.sort((a, b) => a.block - b.block), isComplete };
  };
}

export interface BlockUse {
  /** The position of the block object among the wanted ones. */
  readonly place: number;
  readonly block: number;
}

/** Returns every use of these block objects in an immutable map, ordered by block. */
export async function findUses(
  store: BlockStore,
  root: PageRef,
  names: readonly ObjectName[],
  beforePage: () => Promise<void>,
): Promise<BlockUse[]> {
  const places = new Map<number, Map<number, number>>();
  for (const [place, { generation, index }] of names.entries())
    places.set(generation, (places.get(generation) ?? new Map()).set(index, place));
  const uses: BlockUse[] = [];
  const walk = new PageWalk({
    page: () => undefined,
    object: (generation, index, block) => {
      const place = places.get(generation)?.get(index);
      if (place !== undefined) uses.push({ place, block });
    },
  });
  walk.add(root);
  for (let page = walk.next(); page !== null; page = walk.next()) {
    await beforePage();
    walk.supply(page, await store.readPage(page.generation, page.sequence));
  }
  return uses.sort((a, b) => a.block - b.block);
}

/** Returns the block objects of each entry from `first` to `end`, exclusive: its own one, and then its bases. */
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
