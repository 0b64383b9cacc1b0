/** Mistakes in backups and restores that their model scenario must find. */
import { SizeChecker } from '../../../../src/backup/chunks/sizes.ts';
import { LayeredSource } from '../../../../src/backup/create/layers/source.ts';
import { PreviousParts } from '../../../../src/backup/objects/previous.ts';
import { Pruner } from '../../../../src/backup/prune/pruner.ts';
import { HiddenVolume } from '../../../../src/backup/volumes/hidden-volume.ts';
import { BackupSweeper } from '../../../../src/services/backups/sweeper.ts';
import { type ModelBug, replace } from '../planting.ts';

export const BACKUP_BUGS: readonly ModelBug[] = [
  {
    name: 'backup-misses-last-change',
    mistake: 'an incremental backup does not read the last changed chunk of a region',
    seed: 1,
    caughtBy: 'correct-or-error',
    plant: () =>
      replace(LayeredSource.prototype, LayeredSource.prototype['planLayers'], (original, changes, sink) => {
        const { touched } = changes.candidates;
        touched.delete(Math.max(...touched));
        return original(changes, sink);
      }),
  },
  {
    name: 'backup-checks-only-names',
    mistake: 'a backup relies on a truncated chunk file',
    seed: 4,
    caughtBy: 'restorable',
    plant: () => replace(SizeChecker.prototype, SizeChecker.prototype['examine'], async () => true),
  },
  {
    name: 'prune-decides-before-announcing',
    mistake: 'a prune does not read the manifests again after it has written its deletion list',
    seed: 1,
    caughtBy: 'restorable',
    plant: () =>
      replace(Pruner.prototype, Pruner.prototype['delete'], (original, files) => original(files, async (all) => all)),
  },
  {
    name: 'restore-keeps-origin-data',
    mistake: "a restored disk keeps its relative's data where its own backup has zeros",
    seed: 6,
    caughtBy: 'correct-or-error',
    plant: () =>
      replace(HiddenVolume.prototype, HiddenVolume.prototype['prepare'], async (original, geometry) => ({
        ...(await original(geometry)),
        present: { header: geometry, table: new Map() },
      })),
  },
  {
    name: 'changed-object-inherits-data',
    mistake: 'the backup of a new object refers to the data of an object of the previous run',
    seed: 1,
    caughtBy: 'correct-or-error',
    plant: () =>
      replace(PreviousParts.prototype, PreviousParts.prototype.findInRange, async (original, ids, range) => {
        const found = await original(ids, range);
        const [other] = found.locations.values();
        for (const id of ids) if (other && !found.locations.has(id)) found.locations.set(id, other);
        return found;
      }),
  },
  {
    name: 'base-outlives-volume',
    mistake: 'the snapshot of a backup stays when its volume or its session is gone',
    seed: 1,
    caughtBy: 'available',
    plant: () => replace(BackupSweeper.prototype, BackupSweeper.prototype['remove'], async () => undefined),
  },
];
