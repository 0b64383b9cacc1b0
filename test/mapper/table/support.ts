/** Opens a real table on a simulated disk. */
import type { SimDisk } from '../../../chaos/sim/volume/disk.ts';
import { SimStore } from '../../../chaos/sim/volume/store.ts';
import { type Epoch, type Generation, silentLog, type VolumeId } from '../../../src/base/index.ts';
import { PageCache } from '../../../src/mapper/page-cache.ts';
import { OpenTable } from '../../../src/mapper/table/open-table.ts';

const ID = 1 as VolumeId;
/** Small, so that the tree is high. */
const SIZES = { checkpointAfterBytes: 20_000, pageBytes: 600 };

export async function openTable(disk: SimDisk, number: number, sizes = SIZES): Promise<OpenTable> {
  const store = new SimStore(disk, number);
  store.atOnce = 1;
  return OpenTable.open({
    blockStore: store,
    takeover: await store.takeOver(ID, number as Epoch, false),
    volume: ID,
    epoch: number as Epoch,
    initialRoot: null,
    naming: { generation: number as Generation },
    bootId: `boot ${disk.boot}`,
    cache: new PageCache(),
    log: silentLog,
    sizes,
  });
}
