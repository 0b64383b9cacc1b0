/** Opens two backups of a volume as far as they differ, so that following a large volume costs only its changes. */
import type { TargetContext } from '../context.ts';
import { DiskLayers, readTables } from '../layers/disk-layers.ts';
import type { Directory } from '../layers/format.ts';
import { IndexReader } from '../layers/index-reader.ts';
import { openManifest, type StoredManifest } from '../manifest.ts';
import { hasCode } from '../target/errors.ts';
import type { StoredDisk } from './reading.ts';

/**
 * Returns the disks from which a volume with the data of `present` is filled. Both lack the regions that are equal.
 * `present` is null if its index is unreadable.
 */
export async function openDifferences(
  present: StoredManifest | null,
  wanted: StoredManifest,
  context: TargetContext,
): Promise<{ present: StoredDisk | null; wanted: StoredDisk }> {
  const reader = new IndexReader(context);
  try {
    if (present !== null) return await openBoth(present, wanted, reader);
  } catch (error) {
    // If `wanted` is the damaged one, it fails again.
    if (!hasCode(error, 'corrupt')) throw error;
  }
  return { present: null, wanted: await openManifest(wanted, reader) };
}

async function openBoth(present: StoredManifest, wanted: StoredManifest, reader: IndexReader) {
  const isAligned = present.header.size === wanted.header.size && present.header.chunkSize === wanted.header.chunkSize;
  if (!isAligned || !('root' in present) || !('root' in wanted))
    return { present: await openManifest(present, reader), wanted: await openManifest(wanted, reader) };
  const before = (await reader.directory(present.root, present.header)).regions;
  const after = (await reader.directory(wanted.root, wanted.header)).regions;
  const open = async ({ header }: StoredManifest, own: Directory, other: Directory) => {
    const regions = new Map([...own].filter(([region, { refs }]) => refs.join() !== other.get(region)?.refs.join()));
    return {
      header,
      table: await readTables(regions, header, reader),
      layers: new DiskLayers(header, regions, reader),
    };
  };
  return { present: await open(present, before, after), wanted: await open(wanted, after, before) };
}
