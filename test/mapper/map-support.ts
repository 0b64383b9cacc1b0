/** Open maps that share a memory store and a page cache. */
import { type Epoch, type Generation, silentLog, type VolumeId } from '../../src/base/index.ts';
import { openMemoryStore } from '../../src/blocker/index.ts';
import { LEAF_FANOUT } from '../../src/mapper/core/leaf.ts';
import { OpenMap, PageCache } from '../../src/mapper/index.ts';
import type { PageLimits } from '../../src/mapper/page-cache.ts';

export class Maps {
  readonly store = openMemoryStore();
  readonly cache: PageCache;
  private epoch = 100;

  constructor(limits: Partial<PageLimits> = {}) {
    this.cache = new PageCache({ storedBytes: 0, ...limits });
  }

  /** Takes the volume over. */
  async open(id = 1): Promise<OpenMap> {
    const { store: blockStore, cache } = this;
    const [volume, epoch] = [id as VolumeId, ++this.epoch as Epoch];
    const naming = { generation: this.epoch as Generation };
    const takeover = await blockStore.takeOver(volume, epoch, false);
    const fixed = { initialRoot: null, bootId: 'boot', log: silentLog };
    return OpenMap.open({ blockStore, takeover, volume, epoch, naming, cache, ...fixed });
  }
}

/** Records one block in each of the first `count` leaves, one at a time. */
export async function dirtyLeaves(map: OpenMap, count: number, slot = 0): Promise<void> {
  for (let leaf = 0; leaf < count; leaf++)
    await map.recordChange({ kind: 'plain', index: leaf * LEAF_FANOUT + slot, generation: map.naming });
}
