/** Loads one page of the volume list. The node filters, sorts and pages it; the slow statistics follow the rows. */
import type { VolumeOrder, VolumeRow } from '../../../../../api/admin.ts';
import { setTimer } from '../../../../web/clock.ts';
import { api } from '../../api.ts';
import { useResource } from '../../resource.ts';
import type { EventView } from '../../views.ts';
import { hasClasses } from './classes.tsx';
import type { Filters } from './filters.tsx';

export const PAGE_ROWS = 100;
/** A schedule becomes overdue without an event, and an order by statistics changes without one. */
const ROWS_EVERY_MS = 30_000;
/** Statistics read the store, so they wait until the user has stopped typing. */
const STATISTICS_DELAY_MS = 200;
const STATISTICS_EVERY_MS = 15_000;

const FIELDS = [
  'id',
  'name',
  'kind',
  'size',
  'owner',
  'labels',
  'states',
  'createdAt',
  'children',
  'coverage',
] as const;
/** A node of version 0.7.0 refuses these. */
const CLASS_FIELDS = ['class', 'move'] as const;

export type Row = Pick<VolumeRow, (typeof FIELDS | typeof CLASS_FIELDS)[number]>;
export type Statistics = ReadonlyMap<string, Pick<VolumeRow, 'clients' | 'allocatedBytes' | 'unresponsiveNodes'>>;

export interface Position {
  sort: VolumeOrder;
  order: 'asc' | 'desc';
  offset: number;
}

export interface Listing {
  rows: Row[];
  total: number;
  offset: number;
  filters: Filters;
}

const changesVolumes = ({ type }: EventView) => /^(volume|node|schedule|gc\.resumed|cluster\.recovered)/.test(type);

export function useListing(filters: Filters, position: Position) {
  const options = { refreshOn: changesVolumes, everyMs: ROWS_EVERY_MS, keepPrevious: true };
  const inputs = [JSON.stringify([filters, position]), hasClasses()];
  return useResource((signal) => fetchListing(filters, position, signal), inputs, options);
}

async function fetchListing(filters: Filters, position: Position, signal: AbortSignal): Promise<Listing> {
  const fields = [...FIELDS, ...(hasClasses() ? CLASS_FIELDS : [])].join();
  const query = { ...filters, ...position, limit: PAGE_ROWS, fields };
  const [rows, { total }] = await Promise.all([
    api('listVolumes', { query }, signal),
    api('countVolumes', { query: filters }, signal),
  ]);
  return { rows: rows as unknown as Row[], total, offset: position.offset, filters };
}

/** Returns undefined while the statistics are unknown. */
export function useStatistics(listing: Listing | undefined): Statistics | undefined {
  const ids = listing?.rows.map(({ id }) => id).join();
  const { data, error } = useResource<Statistics>(
    async (signal) => {
      if (!ids) return new Map();
      await new Promise<void>((resolve) => setTimer(STATISTICS_DELAY_MS, resolve));
      const found = await api('listVolumes', { query: { ids, fields: 'id,clients,allocatedBytes' } }, signal);
      return new Map(found.map((row) => [row.id, row]));
    },
    [ids],
    { everyMs: STATISTICS_EVERY_MS, keepPrevious: true },
  );
  return error === null ? data : undefined;
}

/** Counts the snapshots that match the other filters of a list of volumes. It follows the rows, not to delay them. */
export function useOmittedSnapshots(listing: Listing | undefined): number | undefined {
  const count = async (signal: AbortSignal) => {
    if (listing?.filters.kind !== 'volume') return 0;
    const { filters, total } = listing;
    if (Object.keys(filters).length === 1 && total > 0) return 0;
    const query: Filters = { ...filters, kind: 'snapshot', internal: 'exclude' };
    return (await api('countVolumes', { query }, signal)).total;
  };
  return useResource(count, [listing], { keepPrevious: true }).data;
}
