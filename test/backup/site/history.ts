/** Writes the runs of one cluster with ascending ids, at any dates. The first two volumes may form a group. */
import type { AdminClient } from '../../../src/api/client/client.ts';
import { listHeaders } from '../../../src/backup/history/list.ts';
import type { Header } from '../../../src/backup/manifest.ts';
import { writeCatalog } from '../../../src/backup/site/catalog.ts';
import { listRuns } from '../../../src/backup/site/runs.ts';
import { selectBackup, selectGroup } from '../../../src/backup/volumes/selection.ts';
import { maintain } from '../../../src/services/schedules/backups/maintenance.ts';
import type { WorkerContext } from '../../../src/services/schedules/backups/methods.ts';
import { at, catalogOf, fieldsOf, idOf, siteTarget, volume } from './support.ts';

interface RunPlan {
  readonly covered?: number[];
  readonly stored?: number[];
  /** The volume whose data is damaged. */
  readonly damaged?: number;
  readonly isCut?: boolean;
  /** Written by version 0.5.0. */
  readonly isOld?: boolean;
  /** The time by the clock of the target. */
  readonly targetHour?: number;
}

export function history({ isGrouped = false } = {}) {
  const site = siteTarget();
  const context = { ...site.context, client: { request: async () => ({ clusterId: 'c' }) } as unknown as AdminClient };
  const hours = new Map<string | null, number>();
  const labelsOf = (id: number): Record<string, string> => (isGrouped && id <= 2 ? { vm: 'db' } : {});
  const schedules = [{ scheduleId: idOf(1), name: 'nightly', labels: {}, target: {}, groupBy: 'vm' }];
  const errors: string[] = [];
  let nextId = 10;
  let last = { hour: 0, covered: [0] };

  async function backUp(hour: number, id: number, fields: Partial<Header> = {}) {
    const own = { snapshotId: String(nextId++), snapshotName: null, nextVolumeId: nextId, run: undefined };
    hours.set(await site.store(hour, id, { ...own, labels: labelsOf(id), settings: volume(id), ...fields }), hour);
  }

  async function run(
    hour: number,
    { covered = [1, 2], stored = covered, damaged, isCut, isOld, targetHour }: RunPlan = {},
  ) {
    await context.target.identity.initialize();
    last = { hour, covered };
    const earlier = new Set(site.files.files.keys());
    const volumes = covered.map((id) => volume(id, { labels: labelsOf(id) }));
    const write = async (time: number, summary: object) => {
      const catalog = catalogOf(time, { volumes, schedules, nextVolumeId: isOld ? undefined : nextId });
      const order = isOld ? {} : (await listHeaders(context)).timeline.nextCatalogOrder(catalog);
      await writeCatalog(catalog, fieldsOf(hour, { volumes: covered.length, ...summary, ...order }), context);
    };
    await write(hour, {});
    for (const id of stored)
      await backUp(hour, id, {
        ...{ run: idOf(hour), schedule: fieldsOf(hour).schedule, ...(isOld && { nextVolumeId: undefined }) },
        group: 'vm' in labelsOf(id) ? { id: String(hour), members: 2 } : null,
        sourceDamage: id === damaged ? 'a block is damaged' : undefined,
      });
    const end = { finishedAt: at(hour + 0.5), isComplete: stored.length === covered.length, objects: 0 };
    if (!isCut) await write(hour + 0.5, end);
    if (targetHour === undefined) return;
    for (const key of site.files.files.keys())
      if (!earlier.has(key)) site.files.modifiedAtMs.set(key, Date.parse(at(targetHour)));
  }

  const hoursOf = ({ headers }: { headers: Header[] }) => headers.map(({ id }) => hours.get(id));
  return {
    ...{ site, context, errors, backUp, run },
    runs: async () => (await listRuns(context)).runs.map(({ id }) => Number(id)),
    /** These three return the hour of each chosen backup. */
    restored: async (request = {}) => Object.values((await site.contents(request)).backups).map((id) => hours.get(id)),
    latest: (criteria = {}) => selectBackup('latest:v1', criteria, context).then(hoursOf),
    latestGroup: () => selectGroup('latest:v1', {}, context).then(hoursOf),
    /** Applies the retention as the last run would, and returns the hours of the remaining backups. */
    async prune(retention: { keep: number; keepRemovedDays?: number }, isFull = false) {
      const [startedAt, volumeIds] = [at(last.hour), last.covered.map(String)];
      const facts = {
        ...{ startedAt, wallMs: Date.parse(startedAt), clusterId: 'c', adoptedClusterIds: [], sourceIds: [] },
        nameHolders: [],
        ...{ volumeIds, coveredIds: volumeIds, schedule: { scheduleId: 'all', createdAt: at(0), ...retention } },
      };
      const schedule = { ...facts.schedule, runningSince: startedAt };
      const call = { clusterId: 'c', schedule, node: { name: 'n1' }, target: { location: '/t' } };
      const worker = { ...context, call, retentionFacts: async () => facts } as unknown as WorkerContext;
      const result = await maintain({ share: null, isFull, keepsInterrupted: true }, worker);
      errors.push(...result.errors.map(({ message }) => message));
      return hoursOf(await listHeaders(context)).filter(Boolean);
    },
  };
}
