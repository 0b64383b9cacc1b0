/** The work that a store has done for all its clients, and the space that it has allocated. */
import { existsSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { countOsds, measurePoolBytes } from '../../chaos/ceph/counters.ts';
import { allocatedBytes } from '../../chaos/process/store-files.ts';
import { BLOCKS, PAGES, VOLUMES } from '../../src/blocker/file/layout.ts';

export interface StoreCounts {
  readonly operations: number;
  readonly bytes: number;
}

export interface StoreSpace {
  readonly bytes: number;
  /** The part of `bytes` that is not in block objects: mainly map pages and logs. NaN if it is unknown. */
  readonly metadataBytes: number;
}

const SECTOR_BYTES = 512;

export async function countOsd(confFile: string): Promise<StoreCounts> {
  const { operations, bytes } = await countOsds(confFile);
  return { operations, bytes };
}

/** Counts the requests of the block device under a directory. The counts are NaN if it has none, as on tmpfs. */
export function countDevice(directory: string): StoreCounts {
  const { dev } = statSync(directory);
  const path = `/sys/dev/block/${(dev >> 8) & 0xfff}:${(dev & 0xff) | ((dev >> 12) & 0xfff00)}/stat`;
  const fields = existsSync(path) ? readFileSync(path, 'latin1').trim().split(/\s+/) : [];
  const field = (index: number) => Number(fields[index]);
  // Fields 0 and 4 count reads and writes, and 2 and 6 their sectors. A cache flush counts as a write.
  return { operations: field(0) + field(4), bytes: (field(2) + field(6)) * SECTOR_BYTES };
}

/** Leaves out the store's reserve, which holds no data. */
export function measureDirectory(store: string): StoreSpace {
  const metadataBytes = allocatedBytes(join(store, PAGES)) + allocatedBytes(join(store, VOLUMES));
  return { bytes: allocatedBytes(join(store, BLOCKS)) + metadataBytes, metadataBytes };
}

export async function measurePools(confFile: string, dataPool: string, metadataPool?: string): Promise<StoreSpace> {
  const pools = await measurePoolBytes(confFile);
  const read = (pool = '') => pools.get(pool) ?? Number.NaN;
  const metadataBytes = read(metadataPool);
  return { bytes: read(dataPool) + (metadataPool === undefined ? 0 : metadataBytes), metadataBytes };
}
