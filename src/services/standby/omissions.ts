/** What a promotion lacks of the groups that were behind when it began. */
import { plural } from '../../base/index.ts';
import type { ReplicaRecord, Standby } from '../../registry/index.ts';

/** The follower may have published a replica after its last report. */
export function omittedVolumesOf({ backlog }: Standby, records: readonly ReplicaRecord[]): string[] {
  const present = new Set(records.map(({ replica }) => replica.settings.name));
  const added = (backlog?.groups ?? []).flatMap(({ volumes }) => volumes.filter(({ isNew }) => isNew));
  return added.flatMap(({ name }) => (present.has(name) ? [] : name)).sort();
}

/** With `hasLastRun`, the operator has named the last run with writes, so no replica is outdated. */
export function omissionWarnings({ backlog }: Standby, omitted: readonly string[], hasLastRun: boolean): string[] {
  const { groups = [], moreGroups = 0 } = backlog ?? {};
  const warnings = groups.flatMap(({ name: group, volumes, state, dataAt }) => {
    const cause =
      state === 'awaiting-backup'
        ? 'the target had no backup of it'
        : 'its first copy has not finished; `archipelago backup restore` fetches it from the target';
    const missing = volumes.flatMap(({ name }) =>
      omitted.includes(name) ? `volume '${name}' is omitted: ${cause}` : [],
    );
    // A new volume may have the name of an earlier one, whose replica is promoted in its place.
    const earlier = volumes.filter(({ name, isNew }) => isNew && !omitted.includes(name));
    return [
      ...missing,
      ...earlier.map(
        ({ name }) => `volume '${name}' was being copied for the first time, so check the time of its data`,
      ),
      ...(dataAt === null || hasLastRun ? [] : [`group '${group}' was behind, with its data as of ${dataAt}`]),
    ];
  });
  return [
    ...warnings,
    ...(moreGroups > 0 && !hasLastRun ? [`${plural(moreGroups, 'further group')} may be outdated or omitted`] : []),
  ];
}
