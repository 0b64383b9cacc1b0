/** Lists the groups that are behind: those with a backup to apply, and those that lack one at the primary. */
import type { VolumeDescription } from '../../../api/volumes/descriptions.ts';
import { backedUpIds } from '../../../backup/site/runs.ts';
import { ACCOUNT_LABEL } from '../../../base/index.ts';
import { type Backlog, type LateGroup, scheduleDefinition } from '../../../registry/index.ts';
import type { ReplicaState } from '../methods.ts';
import { shorten } from '../problems.ts';
import type { FollowPlan } from './plan.ts';
import type { TransferStatus } from './transfers.ts';

/** The registry stores the list. Further groups are only counted. */
const MAX_GROUPS = 50;
const MAX_BYTES = 40_000;

const AWAITING: TransferStatus = {
  state: 'awaiting-backup',
  doneBytes: 0,
  totalBytes: 0,
  problem: null,
  retryAt: null,
};
/** A group has the first of these states that one of its volumes has. */
const STATES: readonly LateGroup['state'][] = ['copying', 'failed', 'queued', 'awaiting-backup'];

export function lateGroupsOf(
  { catalog, runs, groups: planned }: FollowPlan,
  replicas: ReadonlyMap<string, ReplicaState>,
  statusOf: (volumeId: string) => TransferStatus | null,
): Pick<Backlog, 'groups' | 'moreGroups'> {
  const finished = runs.findLast(({ view }) => view.finishedAt !== null);
  const backedUp = backedUpIds(finished?.manifests ?? []);
  // The snapshots of that run and of all later ones have at least this id.
  const firstId = finished?.catalogs[0]?.nextVolumeId ?? 0;
  const lacksBackup = (id: string) =>
    !replicas.has(id) || (!backedUp.has(id) && replicas.get(id)!.snapshotId < firstId);
  const scheduleName = runs.at(-1)!.view.schedule?.name;
  const groupBy = scheduleDefinition.safeParse(catalog.schedules.find(({ name }) => name === scheduleName)).data
    ?.groupBy;
  const sizes = new Map(planned.flat().map(({ header }) => [header.volumeId, header.size]));
  const volumes = catalog.volumes.filter(({ kind }) => kind === 'volume');
  const late = [...Map.groupBy(volumes, (volume) => groupNameOf(volume, groupBy))].flatMap(([name, members]) => {
    const statuses = members.flatMap(({ id }) => statusOf(id) ?? (lacksBackup(id) ? AWAITING : []));
    if (statuses.length === 0) return [];
    const [first] = statuses.toSorted((a, b) => STATES.indexOf(a.state) - STATES.indexOf(b.state));
    const sum = (key: 'doneBytes' | 'totalBytes') => statuses.reduce((bytes, status) => bytes + status[key], 0);
    return {
      ...{ ...first!, name, doneBytes: sum('doneBytes'), totalBytes: sum('totalBytes') },
      problem: first!.problem && shorten(first!.problem),
      volumes: members.map(({ id, name }) => ({ name, sizeBytes: sizes.get(id) ?? null, isNew: !replicas.has(id) })),
      dataAt: members.flatMap(({ id }) => replicas.get(id)?.snapshotAt ?? []).sort()[0] ?? null,
    };
  });
  // A promotion must name the new volumes. Of the others, the oldest matter most.
  const rankOf = ({ volumes, dataAt, state }: LateGroup) =>
    volumes.some(({ isNew }) => isNew) ? STATES.indexOf(state) : Date.parse(dataAt!);
  let bytes = 0;
  const groups = late
    .sort((a, b) => rankOf(a) - rankOf(b))
    .slice(0, MAX_GROUPS)
    .filter((group) => {
      bytes += Buffer.byteLength(JSON.stringify(group));
      return bytes <= MAX_BYTES;
    });
  return { groups, moreGroups: late.length - groups.length };
}

/** A volume without the label is a group of its own. */
function groupNameOf({ name, labels }: VolumeDescription, groupBy: string | undefined): string {
  if (groupBy === undefined || !Object.hasOwn(labels, groupBy) || labels[groupBy] === '') return name;
  return `${ACCOUNT_LABEL in labels ? `${labels[ACCOUNT_LABEL]}/` : ''}${groupBy}=${labels[groupBy]}`;
}
