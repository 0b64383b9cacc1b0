/**
 * Chooses the backup from which each volume of a site returns: its newest one, unless that has damaged data or would
 * split a group. Retention keeps what this choice needs.
 */
import { z } from 'zod';
import type { VolumeDescription } from '../../api/volumes/descriptions.ts';
import { ACCOUNT_LABEL, matchesSelector } from '../../base/index.ts';
import { completeGroups, groupKeyOf, hasGoodData } from '../groups.ts';
import { describeDated, isFarBehind } from '../history/order-doubts.ts';
import type { Header } from '../manifest.ts';
import type { RestoreSource } from './source.ts';

export interface Candidates {
  readonly description: VolumeDescription;
  /** Oldest first, and not empty. */
  readonly backups: readonly Header[];
}

export interface Choice {
  readonly header: Header;
  readonly warnings: readonly string[];
  /** True if the volume's group has no backup from one instant. */
  readonly isSplit: boolean;
  /** Says why a much newer backup was passed over. */
  readonly staleness: string | undefined;
}

interface Group {
  readonly members: readonly Candidates[];
  /** Returns false for the backup of another schedule, which may group the volumes differently. */
  isOwn(header: Header): boolean;
}

const groupingSchedule = z.object({
  name: z.string(),
  target: z.object({}),
  groupBy: z.string(),
  labels: z.record(z.string(), z.string()),
});

const SPLIT = 'not all volumes of its group return from the same instant';

/** Returns the choices by volume id. */
export function chooseBackups(volumes: readonly Candidates[], source: RestoreSource): Map<string, Choice> {
  const isUsable = (header: Header) => hasGoodData(header) || source.acceptsLoss || source.requested.has(header);
  const chosen = new Map(volumes.map((each) => [each, each.backups.findLast(isUsable) ?? each.backups.at(-1)!]));
  const headersOf = (members: readonly Candidates[]) => members.map((member) => chosen.get(member)!);
  const isApart = (members: readonly Candidates[]) => new Set(headersOf(members).map(groupKeyOf)).size > 1;
  const found = findGroups(chosen, source);
  const groups = found.map(({ members }) => members);
  // Once each member has a later backup from elsewhere, as before a planned move, the group's own are obsolete.
  const enforced = found.flatMap(({ members, isOwn }) => {
    const others = headersOf(members).filter((header) => !header.group || !isOwn(header));
    return others.length < members.length && !others.some((header) => source.requested.has(header)) ? [members] : [];
  });
  for (const members of enforced)
    if (isApart(members))
      for (const [member, header] of bestInstantOf(members, isUsable, source)) chosen.set(member, header);
  const [apart, split] = [new Set(groups.filter(isApart).flat()), new Set(enforced.filter(isApart).flat())];
  const whole = new Set(completeGroups([...chosen.values()]).flat());
  // The backup of a partial group is a failed one, and no alternative.
  const finished = new Set(completeGroups(source.headers).flat());
  const reasonOf = (newer: Header) => (isUsable(newer) ? 'would split its group' : 'has damaged data');
  return new Map(
    Array.from(chosen, ([volume, header]) => {
      const newest = volume.backups.at(-1)!;
      const explain = (newer: Header) => `as of ${header.snapshotAt}: ${describeDated(newer)} ${reasonOf(newer)}`;
      const skipped = volume.backups.slice(volume.backups.indexOf(header) + 1).findLast((each) => finished.has(each));
      const staleness = skipped && isFarBehind(header, skipped) ? explain(skipped) : undefined;
      const warnings = [
        ...(header === newest ? [] : [`it returns ${explain(newest)}`]),
        ...(apart.has(volume) || !whole.has(header) ? [SPLIT] : []),
      ];
      return [volume.description.id, { header, warnings, isSplit: split.has(volume), staleness }];
    }),
  );
}

/** Returns the groups of the backup schedules, and those of which another group backup has stopped halfway. */
function findGroups(chosen: ReadonlyMap<Candidates, Header>, { runs }: RestoreSource): Group[] {
  const volumes = [...chosen.keys()];
  const schedules = new Map(runs.flatMap(({ catalog }) => catalog.schedules).map((each) => [each.name, each]));
  const grouping = [...schedules.values()].flatMap((each) => groupingSchedule.safeParse(each).data ?? []);
  const groups = grouping.flatMap(({ name, groupBy, labels: wanted }) => {
    const isMember = ({ description: { labels } }: Candidates) =>
      Object.hasOwn(labels, groupBy) && labels[groupBy] !== '' && matchesSelector(labels, wanted);
    const keyOf = ({ description: { labels } }: Candidates) => `${labels[ACCOUNT_LABEL] ?? ''}\n${labels[groupBy]}`;
    const isOwn = ({ schedule }: Header) => schedule?.name === name;
    return Array.from(Map.groupBy(volumes.filter(isMember), keyOf).values(), (members) => ({ members, isOwn }));
  });
  const grouped = new Set(groups.flatMap(({ members }) => members));
  const others = new Map(volumes.filter((each) => !grouped.has(each)).map((each) => [each.description.id, each]));
  const complete = completeGroups([...others.values()].flatMap(({ backups }) => backups.filter(({ group }) => group)));
  const byMember = new Map(complete.flatMap((members) => members.map((header) => [header, members] as const)));
  const unscheduled = new Set<Header[]>();
  for (const volume of others.values()) {
    const newest = volume.backups.at(-1)!;
    const last = volume.backups.findLast((header) => byMember.has(header));
    if (newest.group && last && (last !== newest || chosen.get(volume) !== newest))
      unscheduled.add(byMember.get(last)!);
  }
  const membersOf = (headers: Header[]) => [...new Set(headers.map(({ volumeId }) => others.get(volumeId)!))];
  return [...groups, ...Array.from(unscheduled, (headers) => ({ members: membersOf(headers), isOwn: () => true }))];
}

/** Prefers the group snapshot with the most members, then one with good data, and then the newest. */
function bestInstantOf(members: readonly Candidates[], isUsable: (header: Header) => boolean, source: RestoreSource) {
  const pairs = members.flatMap((member) =>
    member.backups.filter(({ group }) => group).map((header) => [member, header] as const),
  );
  const instants = Array.from(Map.groupBy(pairs, ([, header]) => groupKeyOf(header)).values(), (same) => {
    const headers = new Map(same);
    return { headers, isGood: [...headers.values()].every(isUsable), sample: same[0]![1] };
  });
  instants.sort(
    (a, b) =>
      a.headers.size - b.headers.size ||
      Number(a.isGood) - Number(b.isGood) ||
      source.timeline.compareData(a.sample, b.sample),
  );
  const { headers } = instants.at(-1)!;
  return headers.size > 1 ? headers : [];
}
