/** The disk layouts of objects, which the object index keeps for clones. */
import { ArchipelagoError } from '../../base/index.ts';
import type { DiskLayout, DiskQuery, LayOut, Refused, SnapshotDisk } from '../calls.ts';
import { diskEntry, diskOf } from '../codec.ts';
import { diskKey } from '../core/keys.ts';
import type { ObjectService } from './object-service.ts';

/** Returns null if the disk in the object has not been laid out yet. */
export async function findDisk(
  service: ObjectService,
  { reading, ...place }: DiskQuery,
): Promise<DiskLayout | SnapshotDisk | null> {
  const { object } = await service.look(place);
  if (object === null)
    throw new ArchipelagoError('not-found', `there is no object /${place.account}/${place.container}/${place.name}`);
  const { size, blockBytes, snapshot, upload } = object;
  if (snapshot !== null) return { size, blockBytes, root: snapshot.root };
  return diskOf(await service.options.table.get(diskKey(place, upload, reading)));
}

export function storeDisk(service: ObjectService, { upload, reading, disk, ...place }: LayOut) {
  const key = diskKey(place, upload, reading);
  return service.onObject<Refused | null>(place, null, [key], (step, { object }) => {
    if (object?.upload !== upload) return { refused: 'no-object' };
    // The first layout stays, because volumes may have been cloned from it.
    if (step.get(key) !== null) return null;
    if (disk !== null && !step.isOpen(disk.generation)) return { refused: 'closed' };
    step.put(diskEntry(key, disk ?? object));
    return null;
  });
}
