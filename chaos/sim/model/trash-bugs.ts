/** Mistakes in the trash that the model scenario for volume protection must find. */
import { Marking } from '../../../src/mapper/gc/marking.ts';
import { TrashAdoption } from '../../../src/recovery/adoption/trash.ts';
import { ScopeMembers } from '../../../src/services/gc/scope-members.ts';
import { type ModelBug, replace } from './planting.ts';

export const TRASH_BUGS: readonly ModelBug[] = [
  {
    name: 'scope-lacks-trash',
    mistake: 'a scoped cycle does not mark the records in the trash',
    seed: 5,
    caughtBy: 'scoped-deletions',
    plant: () =>
      replace(ScopeMembers.prototype, ScopeMembers.prototype.of, (original, removals) =>
        original(removals).filter(({ trashed }) => trashed === undefined),
      ),
  },
  {
    name: 'gc-skips-trash',
    mistake: 'garbage collection does not read the logs of volumes in the trash',
    seed: 2,
    caughtBy: 'nothing-removed',
    plant: () =>
      replace(Marking.prototype, Marking.prototype['markVolumes'], (original, reached, volumes) =>
        original(
          reached,
          volumes.filter(({ trashed }) => trashed === undefined),
        ),
      ),
  },
  {
    name: 'adoption-misses-restore',
    mistake: 'a volume that was restored and written after the last registry backup stays in the trash',
    seed: 20,
    caughtBy: 'nothing-removed',
    plant: () => replace(TrashAdoption.prototype, TrashAdoption.prototype['wasUsed'], async () => false),
  },
];
