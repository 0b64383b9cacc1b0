/** Describes the groups of a standby that are behind. The browser loads this file. */
import type { LateGroupView, StandbySummary } from '../standby.ts';

const MAX_NAMED_GROUPS = 3;

export const newVolumesOf = ({ volumes }: LateGroupView) => volumes.filter((volume) => volume.new);

/** Only a complete copy has 100. */
export const percentOf = ({ doneBytes, totalBytes }: LateGroupView) =>
  Math.floor((100 * doneBytes) / (totalBytes || 1));

export function activityOf({ state, firstCopy }: LateGroupView): string {
  if (state === 'awaiting-backup') return `awaiting ${firstCopy ? 'its first' : 'a newer'} backup`;
  const transfer = firstCopy ? 'first copy' : 'update';
  return state === 'copying' ? transfer : `${transfer} ${state}`;
}

/** Returns "2 groups are behind: 'big' (first copy, 40 %), 'vm=db' (update failed)". */
export function describeBehind({ groups, moreGroups }: NonNullable<StandbySummary['behind']>): string {
  const count = groups.length + moreGroups;
  const named = groups
    .slice(0, MAX_NAMED_GROUPS)
    .map(
      (group) => `'${group.name}' (${activityOf(group)}${group.state === 'copying' ? `, ${percentOf(group)} %` : ''})`,
    );
  const rest = count > named.length ? ` and ${count - named.length} more` : '';
  return `${count} ${count === 1 ? 'group is' : 'groups are'} behind: ${named.join(', ')}${rest}`;
}
