/**
 * Volumes cloned from objects. They are never written, and must keep the object's content whatever happens to the
 * object.
 */
import { ArchipelagoError, type PageRef, type VolumeId } from '../../../src/base/index.ts';
import type { BlockRun } from '../../../src/mapper/core/types.ts';
import { PageWalk } from '../../../src/mapper/index.ts';
import type { DiskMap } from '../../../src/objects/calls.ts';
import type { Command } from '../../../src/registry/index.ts';
import type { SimRegistry } from '../volume/registry.ts';
import type { SteppedStore } from '../volume/setting.ts';

type Clone = Extract<Command, { type: 'cloneFile' }>;

interface Disk {
  readonly id: VolumeId;
  /** The upload id of the source object. */
  readonly upload: string;
  readonly root: PageRef | null;
}

const DISK_BYTES = 1 << 20;

export class SimClones {
  made = 0;
  /** Clones that the registry rejected because their map was too old. */
  tooLate = 0;
  private readonly registry: SimRegistry;
  private readonly planted: (clone: Clone, registry: SimRegistry) => Clone;
  private readonly disks: Disk[] = [];

  constructor(registry: SimRegistry, planted: (clone: Clone, registry: SimRegistry) => Clone = (clone) => clone) {
    this.registry = registry;
    this.planted = planted;
  }

  make(upload: string, { root, generation }: DiskMap): void {
    const createdAt = new Date(0).toISOString();
    const sizes = { sizeBytes: DISK_BYTES, blockSizeBytes: DISK_BYTES };
    const clone: Clone = {
      type: 'cloneFile',
      generation,
      root,
      name: `disk${this.made + this.tooLate}`,
      account: 'a',
      ...sizes,
      createdAt,
    };
    try {
      const { id } = this.registry.apply(this.planted(clone, this.registry));
      this.disks.push({ id, upload, root });
      this.made++;
    } catch (error) {
      if (ArchipelagoError.from(error, 'a clone').code !== 'conflict') throw error;
      this.tooLate++;
    }
  }

  /** Takes a disk out of the list, so that it is not removed while in use. Returns null if there is none. */
  take(below: (limit: number) => number): Disk | null {
    return this.disks.splice(below(this.disks.length), 1)[0] ?? null;
  }

  giveBack(disk: Disk): void {
    this.disks.push(disk);
  }

  remove({ id }: Disk): void {
    this.registry.remove(id);
  }
}

/** Returns the blocks that the map refers to, in disk order. */
export async function blocksOf({ root }: Pick<Disk, 'root'>, store: SteppedStore): Promise<BlockRun[]> {
  const blocks: BlockRun[] = [];
  const walk = new PageWalk({
    page: () => undefined,
    object: (generation, first) => blocks.push({ generation, first, count: 1 }),
  });
  walk.add(root);
  for (let page = walk.next(); page !== null; page = walk.next())
    walk.supply(page, await store.readPage(page.generation, page.sequence));
  return blocks;
}
