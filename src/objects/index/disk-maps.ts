/** Creates the maps of volumes that are cloned from objects. A map refers to blocks that are already in the store. */
import { newMap, type OpenTable } from '../../mapper/index.ts';
import type { DiskLayout, DiskMap, DiskQuery, SnapshotDisk } from '../calls.ts';
import type { UploadGenerations } from './upload-generations.ts';

export interface DiskMapsOptions {
  readonly table: Pick<OpenTable, 'store' | 'flush'>;
  readonly findDisk: (query: DiskQuery) => Promise<DiskLayout | SnapshotDisk | null>;
  readonly generations: Pick<UploadGenerations, 'takeForMap'>;
}

export class DiskMaps {
  private readonly options: DiskMapsOptions;

  constructor(options: DiskMapsOptions) {
    this.options = options;
  }

  async map(query: DiskQuery): Promise<DiskMap | null> {
    const { findDisk, generations } = this.options;
    // This must precede the lookup: a later tombstone then keeps its data until the generation is closed.
    const generation = await generations.takeForMap();
    const disk = await findDisk(query);
    if (disk === null) return null;
    const { size, blockBytes } = disk;
    return {
      size,
      blockBytes,
      generation,
      root: 'root' in disk ? disk.root : await this.write(newMap(disk.blocks, generation)),
    };
  }

  private async write({ pages, root }: ReturnType<typeof newMap>): Promise<DiskMap['root']> {
    const { table } = this.options;
    await writePages(table, pages);
    if (pages.length > 0) await table.flush();
    return root;
  }
}

export async function writePages({ store }: Pick<OpenTable, 'store'>, pages: ReturnType<typeof newMap>['pages']) {
  await Promise.all(pages.map(({ generation, sequence, bytes }) => store.writePage(generation, sequence, bytes)));
}
