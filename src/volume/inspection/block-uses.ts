/** Locates block objects in the map of a snapshot. Damage and healing change their data, but no map entry. */
import { hash } from 'node:crypto';
import { BoundedMap, type PageRef } from '../../base/index.ts';
import type { BlockStore, ObjectName } from '../../blocker/index.ts';
import { type BlockUse, findUses } from '../../mapper/index.ts';
import type { Extent } from '../device.ts';
import { mapTurns } from '../map-turns.ts';
import type { DiffExtent, DiffPage } from './diff.ts';

/** A client of a diff or a bitmap repeats its search for each page. */
const CACHED_SEARCHES = 64;

const caches = new WeakMap<BlockStore, BoundedMap<string, Promise<BlockUse[]>>>();

/** Returns the uses in ascending order. Rejects if a page of the map is unreadable. */
export function locateBlocks(
  store: BlockStore,
  root: PageRef | null,
  names: readonly ObjectName[],
): Promise<BlockUse[]> {
  if (root === null || names.length === 0) return Promise.resolve([]);
  const cache = caches.get(store) ?? new BoundedMap(CACHED_SEARCHES);
  caches.set(store, cache);
  const key = hash('sha256', JSON.stringify([root, names.map(({ generation, index }) => [generation, index])]));
  const search =
    cache.touch(key) ??
    cache.set(
      key,
      findUses(store, root, names, async () => mapTurns.next()),
    );
  return search.catch((error: unknown) => {
    cache.delete(key);
    throw error;
  });
}

/** Blocks that count as changed, whatever the maps contain. One instance serves one ascending pass. */
export class ChangedBlocks {
  private readonly uses: readonly Pick<BlockUse, 'block'>[];
  private readonly blockBytes: number;
  private position = 0;

  constructor(uses: ChangedBlocks['uses'], blockBytes: number) {
    this.uses = uses;
    this.blockBytes = blockBytes;
  }

  /** `page` describes the bytes from `start` to `end`. Its own extents keep their content. */
  addToDiff(page: DiffPage, start: number, end: number): DiffExtent[] {
    const result: DiffExtent[] = [];
    const add = (offset: number, length: number, zero: boolean) => {
      const last = result.at(-1);
      if (last?.zero === zero && last.offset + last.length === offset)
        result[result.length - 1] = { ...last, length: last.length + length };
      else if (length > 0) result.push({ offset, length, zero });
    };
    let gap = start;
    for (const { offset, length, zero } of [...page.extents, { offset: end, length: 0, zero: false }]) {
      for (const part of this.split(gap, offset)) if (part.isChanged) add(part.offset, part.length, false);
      add(offset, length, zero);
      gap = offset + length;
    }
    return result;
  }

  /** `extents` are those of a dirty bitmap from the byte `start` on. */
  addToBitmap(extents: readonly Extent[], start: number): Extent[] {
    const result: { lengthBytes: number; allocated: boolean }[] = [];
    let offset = start;
    for (const extent of extents) {
      for (const { length, isChanged } of this.split(offset, offset + extent.lengthBytes)) {
        const allocated = extent.allocated || isChanged;
        const last = result.at(-1);
        if (last?.allocated === allocated) last.lengthBytes += length;
        else result.push({ lengthBytes: length, allocated });
      }
      offset += extent.lengthBytes;
    }
    return result;
  }

  private *split(start: number, end: number) {
    const nextStart = () => (this.uses[this.position]?.block ?? Number.POSITIVE_INFINITY) * this.blockBytes;
    for (let offset = start; offset < end; ) {
      while (nextStart() + this.blockBytes <= offset) this.position++;
      const isChanged = nextStart() <= offset;
      const length = Math.min(end, nextStart() + (isChanged ? this.blockBytes : 0)) - offset;
      yield { offset, length, isChanged };
      offset += length;
    }
  }
}
