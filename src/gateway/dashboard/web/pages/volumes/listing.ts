/** Loads one page of the volume list. The node filters, sorts and pages it; the slow statistics follow the rows. */
import type { VolumeOrder, VolumeRow } from '../../../../../api/admin.ts';
import { ApiError, api } from '../../api.ts';
import { setTimer } from '../../clock.ts';
import { useResource } from '../../resource.ts';
import type { EventView } from '../../views.ts';
import type { Filters } from './filters.tsx';
import { isOlderNode } from './target.ts';

export const PAGE_ROWS = 100;
/** A schedule becomes overdue without an event, and an order by statistics changes without one. */
const ROWS_EVERY_MS = 30_000;
/** Statistics read the store, so they wait until the user has stopped typing. */
const STATISTICS_DELAY_MS = 200;
const STATISTICS_EVERY_MS = 15_000;

/** The fields that a 0.4.0 node has too. */
const BASIC_FIELDS = ['id', 'name', 'kind', 'size', 'owner', 'labels', 'states', 'createdAt'] as const;

export type Row = Pick<VolumeRow, (typeof BASIC_FIELDS)[number]> & Partial<Pick<VolumeRow, 'children' | 'coverage'>>;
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
  /** The node is older than 0.5.0: the rows are in name order, and have only the basic fields. */
  isBasic: boolean;
}

const changesVolumes = ({ type }: EventView) => /^(volume|node|schedule|gc\.resumed|cluster\.recovered)/.test(type);

export function useListing(filters: Filters, position: Position) {
  const options = { refreshOn: changesVolumes, everyMs: ROWS_EVERY_MS, keepPrevious: true };
  const inputs = [JSON.stringify([filters, position])];
  return useResource((signal) => fetchListing(filters, position, signal), inputs, options);
}

async function fetchListing(wanted: Filters, position: Position, signal: AbortSignal): Promise<Listing> {
  const { offset } = position;
  const fetchPage = async (filters: Filters, isBasic: boolean) => {
    const fields = [...BASIC_FIELDS, ...(isBasic ? [] : ['children', 'coverage'])].join();
    const query = { ...filters, ...(isBasic ? { offset } : position), limit: PAGE_ROWS, fields };
    const [rows, { total }] = await Promise.all([
      api('listVolumes', { query }, signal),
      api('countVolumes', { query: filters }, signal),
    ]);
    return { rows: rows as unknown as Row[], total, offset, filters, isBasic };
  };
  return fetchPage(wanted, false).catch((error: unknown) => {
    if (!isOlderNode(error)) throw error;
    const { internal, without, ...basic } = wanted;
    if (without === undefined && internal !== 'only') return fetchPage(basic, true);
    throw new ApiError('conflict', 'this filter needs a node of version 0.5.0 or later', 'upgrade the node', 409);
  });
}

/** Returns undefined while the statistics are unknown. */
export function useStatistics(listing: Listing | undefined): Statistics | undefined {
  const ids = listing?.rows.map(({ id }) => id).join();
  const { data, error } = useResource<Statistics>(
    async (signal) => {
      if (!listing || !ids) return new Map();
      await new Promise<void>((resolve) => setTimer(STATISTICS_DELAY_MS, resolve));
      const page = listing.isBasic ? { ...listing.filters, offset: listing.offset, limit: PAGE_ROWS } : { ids };
      const found = await api('listVolumes', { query: { ...page, fields: 'id,clients,allocatedBytes' } }, signal);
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
    const { filters, isBasic, total } = listing;
    if (Object.keys(filters).length === 1 && total > 0) return 0;
    const query: Filters = { ...filters, kind: 'snapshot', internal: isBasic ? undefined : 'exclude' };
    return (await api('countVolumes', { query }, signal)).total;
  };
  return useResource(count, [listing], { keepPrevious: true }).data;
}
