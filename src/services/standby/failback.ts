/** In a failback, the schedules that the other site has superseded cover the current volumes again. */
import { openPromotionsOf, type Registry, type Schedule, type Standby } from '../../registry/index.ts';
import { awaitsRestore } from '../schedules/incomplete-restore.ts';
import { quoteNames, volumesOf } from '../schedules/selection.ts';

/** Returns the schedules that this promotion resumes. A repetition never reverses a later promotion elsewhere. */
export function findSuperseded(registry: Registry, { clusterId, promotion }: Standby): Schedule[] {
  return [...registry.schedules.values()].filter((schedule) => {
    const open = openPromotionsOf(schedule);
    const isReversed = open.every(
      (each) => each.clusterId === clusterId && (promotion?.earlierIds.includes(each.id) ?? true),
    );
    return open.length > 0 && isReversed && !awaitsRestore(registry, schedule);
  });
}

/** Returns the superseded schedules that need no action: this cluster follows their successor, and runs no guest. */
export function findDormant(registry: Registry): Schedule[] {
  const { standby } = registry;
  if (standby === null || standby.promotion !== null) return [];
  const isUnused = (schedule: Schedule) =>
    volumesOf(registry, schedule).every(({ id }) => registry.clientNodesOf(id).length === 0);
  // A schedule of the whole site also covers objects, which a standby does not follow.
  return findSuperseded(registry, standby).filter((schedule) => !schedule.all && isUnused(schedule));
}

/** Names the volumes of a schedule that the promotion has neither created nor replaced. */
export function strayWarnings(registry: Registry, schedule: Schedule, knownIds: ReadonlySet<number>): string[] {
  const strays = volumesOf(registry, schedule).filter(({ id }) => !knownIds.has(id));
  if (strays.length === 0) return [];
  const list = quoteNames(strays);
  return [`the schedule '${schedule.name}' also covers volumes that the other site has removed or never had: ${list}`];
}
