/** A restore that takes over a name takes over its schedules, through the labels by which they select and group. */
import type { ScheduleView } from '../../api/schedules.ts';
import { matchesSelector } from '../../base/index.ts';
import type { ClusterContext } from '../context.ts';
import { listHeaders } from '../history/list.ts';
import { isVolumeBackup } from '../history/timeline.ts';
import type { Header } from '../manifest.ts';

type Labels = Record<string, string>;

interface TakeoverFacts {
  readonly schedules: readonly Pick<ScheduleView, 'name' | 'labels' | 'groupBy'>[];
  /** The labels that the name has had, the most recent first. */
  readonly former: readonly Labels[];
  /** The labels that the request gives the volume. None of them is replaced. */
  readonly requested: Labels;
  /** False for a label that only the request may give, such as the account. */
  readonly mayInherit: (key: string) => boolean;
}

/** A schedule is taken over with all its labels or with none, so that no disk leaves its group silently. */
export function planTakeover({ schedules, former, requested, mayInherit }: TakeoverFacts) {
  let labels = requested;
  const scheduleNames = new Set<string>();
  for (const old of former)
    for (const { name, labels: selector, groupBy } of schedules) {
      if (!matchesSelector(old, selector)) continue;
      const keys = [...Object.keys(selector), ...(groupBy && Object.hasOwn(old, groupBy) ? [groupBy] : [])];
      const missing = keys.filter((key) => !Object.hasOwn(labels, key));
      const next = { ...labels, ...Object.fromEntries(missing.map((key) => [key, old[key]!])) };
      if (keys.length === 0 || !missing.every(mayInherit) || !matchesSelector(next, selector)) continue;
      labels = next;
      scheduleNames.add(name);
    }
  return { labels, scheduleNames: [...scheduleNames] };
}

/** `header` is the backup that is restored as `name`. */
export async function readTakeoverFacts(
  header: Header,
  name: string,
  context: ClusterContext,
): Promise<Pick<TakeoverFacts, 'schedules' | 'former'>> {
  const { client } = context;
  const schedules = await client.request('listSchedules');
  if (schedules.every(({ all, groupBy }) => all && !groupBy)) return { schedules, former: [] };
  const { clusterId } = await client.request('identity');
  // A restore by id must not depend on the listing. If the volume misses a schedule for that, the schedule's runs fail.
  const { headers } = await listHeaders(context).catch(() => ({ headers: [header] }));
  context.signal.throwIfAborted();
  const own = headers.filter((each) => isVolumeBackup(each) && each.volume === name && each.clusterId === clusterId);
  const newest = own.at(-1);
  if (newest === undefined) return { schedules, former: header.volume === name ? [header.labels] : [] };
  const renamed = await client.request('listVolumes', { query: { ids: newest.volumeId, fields: 'labels' } });
  const sources = [...renamed, newest, own.findLast(({ schedule }) => schedule !== null) ?? newest];
  return { schedules, former: sources.map(({ labels }) => labels ?? {}) };
}
