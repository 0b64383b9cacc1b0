/** Lists and counts volumes: it filters, sorts and pages the registry's records, and adds the requested fields. */
import type { VolumeRow, VolumeView } from '../../api/admin.ts';
import { valuesOf } from '../../api/filters.ts';
import type { AdminHandlers, Input } from '../../api/handlers.ts';
import { ArchipelagoError } from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import { visitInSlices } from '../../cluster/slices.ts';
import type { VolumeRecord } from '../../registry/index.ts';
import { candidatesOf, statesOf, volumeFilter } from '../volumes/filters.ts';
import { collectStats } from '../volumes/lists.ts';
import { holdView, volumeView } from '../volumes/views.ts';
import { Coverage } from './coverage.ts';
import { type ListSources, sortRecords } from './sorting.ts';

type Query = Input<'listVolumes'>['query'];

export function volumeListHandlers(cluster: ClusterAccess, clusterLoad: ListSources['clusterLoad']) {
  const currentSources = async (): Promise<ListSources> => {
    await cluster.barrier();
    return { cluster, clusterLoad, coverage: new Coverage(cluster.registry, cluster.clock.wallMs()) };
  };
  return {
    async listVolumes({ query }) {
      const sources = await currentSources();
      return viewRows(sources, await findPage(sources, query), query);
    },
    countVolumes: async ({ query }) => ({ total: (await findMatches(await currentSources(), query)).length }),
  } satisfies Partial<AdminHandlers>;
}

async function findPage(sources: ListSources, query: Query): Promise<VolumeRecord[]> {
  const { sort = 'name', order = 'asc', offset = 0, limit = Number.POSITIVE_INFINITY } = query;
  if (sort === 'name' && order === 'asc') return (await findMatches(sources, query, offset + limit)).slice(offset);
  if (query.after !== undefined)
    throw new ArchipelagoError('invalid-argument', "'after' in the query needs the ascending order of names", {
      hint: "use 'offset' with other orders",
    });
  const sorted = await sortRecords(await findMatches(sources, query), sort, order === 'desc', sources);
  return sorted.slice(offset, offset + limit);
}

/** Returns the first `limit` matches in name order. */
async function findMatches({ cluster: { registry }, coverage }: ListSources, query: Query, limit?: number) {
  const passes = volumeFilter(registry, query);
  const gaps = valuesOf(query.without);
  const matches: VolumeRecord[] = [];
  const visit = (record: VolumeRecord) => {
    if (passes(record) && gaps.every((gap) => coverage.hasGap(record, gap))) matches.push(record);
    return matches.length !== limit;
  };
  await visitInSlices(candidatesOf(registry, query, query.after), visit, gaps.length > 0 ? coverage.costOf : undefined);
  return matches;
}

/** Requests statistics only for the volumes of the page, and only if `fields` needs them. */
async function viewRows({ cluster, coverage }: ListSources, page: readonly VolumeRecord[], query: Query) {
  const fields = query.fields?.split(',') as (keyof VolumeRow)[] | undefined;
  const needsStore = fields?.includes('allocatedBytes') ?? true;
  const needsStats = needsStore || fields?.includes('clients') || fields?.includes('unresponsiveNodes');
  const stats = needsStats ? await collectStats(cluster, page, needsStore) : undefined;
  const views: VolumeView[] = [];
  const addView = (record: VolumeRecord) => {
    const view = volumeView(cluster.registry, record, stats);
    const read = (field: keyof VolumeRow) => {
      if (field === 'states') return statesOf(record);
      if (field === 'hold') return holdView(record);
      if (field === 'children') return coverage.childrenOf(record).length;
      return field === 'coverage' ? coverage.viewOf(record) : view[field];
    };
    const values = fields?.map((field) => [field, read(field)]);
    // The mark qualifies the other fields, so it needs no request.
    if (view.unresponsiveNodes) values?.push(['unresponsiveNodes', view.unresponsiveNodes]);
    views.push(values === undefined ? view : Object.fromEntries(values));
  };
  await visitInSlices(page, addView, coverage.costOf);
  return views;
}
