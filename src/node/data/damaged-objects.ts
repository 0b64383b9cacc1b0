/** The block objects that the damage record has as damaged, for the read path. A lookup allocates nothing. */
import type { ObjectName } from '../../blocker/index.ts';
import type { KnownDamage } from '../../volume/index.ts';

export class DamagedObjects implements KnownDamage {
  private readonly indexesByGeneration = new Map<number, Set<number>>();

  has({ generation, index }: ObjectName): boolean {
    return this.indexesByGeneration.size > 0 && this.indexesByGeneration.get(generation)?.has(index) === true;
  }

  replace(blocks: readonly ObjectName[]): void {
    this.indexesByGeneration.clear();
    for (const block of blocks) this.set(block, true);
  }

  set({ generation, index }: ObjectName, isDamaged: boolean): void {
    const indexes = this.indexesByGeneration.get(generation) ?? new Set();
    if (isDamaged) indexes.add(index);
    else indexes.delete(index);
    if (indexes.size > 0) this.indexesByGeneration.set(generation, indexes);
    else this.indexesByGeneration.delete(generation);
  }
}
