/** Renders the cluster's load as text, for a terminal of a given size or for a pipe. */
import type { LoadView, ObjectLoadView, Rates } from '../../../api/admin.ts';
import type { DiskCacheProbe } from '../../../api/probes.ts';
import { hitRatioText } from '../../../api/text/disk-cache.ts';
import type { ScreenLine } from '../../../terminal/screen.ts';
import { formatSize } from '../../../terminal/sizes.ts';
import { shorten } from '../../../terminal/text.ts';
import { objectLines } from './objects.ts';
import {
  type Column,
  chooseColumns,
  formatIops,
  formatLatency,
  MIN_NAME_COLUMNS,
  missingLines,
  NOTHING,
  type Order,
  type Size,
  tableLines,
} from './tables.ts';

export type TopView = LoadView & { readonly objects: ObjectLoadView };

const UNLIMITED: Size = { columns: Number.POSITIVE_INFINITY, rows: Number.POSITIVE_INFINITY };
/** Unless everything fits, the nodes get at most this part of the rows. */
const NODES_PART = 1 / 3;

const LOAD_OF: Record<Order, (rates: Rates) => number> = {
  iops: (rates) => rates.readIops + rates.writeIops,
  throughput: (rates) => rates.readBytesPerSecond + rates.writeBytesPerSecond,
  latency: (rates) => Math.max(rates.readLatencyMs ?? 0, rates.writeLatencyMs ?? 0),
};

interface Row extends Rates {
  readonly name: string;
  readonly owner?: string | null;
  readonly clients?: number;
  readonly diskCache?: DiskCacheProbe;
}

const COLUMNS: readonly Column<Row>[] = [
  { title: 'R-IOPS', width: 6, priority: 9, order: 'iops', text: (row) => formatIops(row.readIops) },
  { title: 'W-IOPS', width: 6, priority: 9, order: 'iops', text: (row) => formatIops(row.writeIops) },
  { title: 'OTHER', width: 5, priority: 1, text: (row) => formatIops(row.otherIops) },
  { title: 'READ/S', width: 6, priority: 8, order: 'throughput', text: (row) => formatSize(row.readBytesPerSecond) },
  { title: 'WRITE/S', width: 7, priority: 8, order: 'throughput', text: (row) => formatSize(row.writeBytesPerSecond) },
  { title: 'R-LAT', width: 6, priority: 6, order: 'latency', text: (row) => formatLatency(row.readLatencyMs) },
  { title: 'W-LAT', width: 6, priority: 6, order: 'latency', text: (row) => formatLatency(row.writeLatencyMs) },
  { title: 'P99', width: 6, priority: 5, text: (row) => formatLatency(row.p99Ms) },
];

/** These follow the others, so that the tables of nodes and volumes line up. */
const VOLUME_COLUMNS: readonly Column<Row>[] = [
  { title: 'OWNER', width: 5, priority: 4, text: (row) => shorten(row.owner ?? NOTHING, MIN_NAME_COLUMNS) },
  { title: 'CLIENTS', width: 7, priority: 2, text: (row) => String(row.clients ?? NOTHING) },
];

/** The table of nodes has these in the place of the volumes' columns. */
const CACHE_COLUMNS: readonly Column<Row>[] = [
  {
    title: 'HITS',
    width: 5,
    priority: 4,
    text: ({ diskCache: cache }) => (cache ? hitRatioText(cache.hitsPerSecond, cache.missesPerSecond) : NOTHING),
  },
  {
    title: 'CACHED',
    width: 7,
    priority: 2,
    text: ({ diskCache: cache }) => (cache ? formatSize(cache.usedBytes) : NOTHING),
  },
];

/** Returns at most `size.rows` lines. They exceed `size.columns` only if even one column does not fit. */
export function loadLines(view: TopView, order: Order, size = UNLIMITED): ScreenLine[] {
  // Objects get half of the rows, and those that the volumes leave.
  const rows = Math.max(Math.floor(size.rows / 2), size.rows - volumeLines(view, order, size).length);
  const objects = objectLines(view.objects, order, { ...size, rows });
  return [...volumeLines(view, order, { ...size, rows: size.rows - objects.length }), ...objects];
}

function volumeLines(view: LoadView, order: Order, size: Size): ScreenLine[] {
  const spareRows = size.rows - view.volumes.length - 4 - Math.min(1, view.missing.length);
  const maxNodes = view.nodes.length <= spareRows ? spareRows : Math.floor(size.rows * NODES_PART);
  const busiest = view.nodes.toSorted((a, b) => LOAD_OF[order](b) - LOAD_OF[order](a));
  const nodes = view.nodes.length <= maxNodes ? view.nodes : busiest.slice(0, maxNodes);
  const nodeRows = [...nodes, { name: nodes === view.nodes ? 'total' : `all ${view.nodes.length}`, ...view.total }];
  const warnings = missingLines(view.missing, 'the I/O', size.columns);
  const volumes = view.volumes.slice(0, Math.max(0, size.rows - warnings.length - nodeRows.length - 3));
  const { nameWidth, columns } = chooseColumns(
    'VOLUME',
    [...COLUMNS, ...VOLUME_COLUMNS],
    [...nodeRows, ...volumes],
    order,
    size.columns,
  );
  const shared = columns.filter(({ title }) => COLUMNS.some((column) => column.title === title));
  const hasCaches = view.nodes.some(({ diskCache }) => diskCache !== undefined);
  const nodeColumns = [...shared, ...CACHE_COLUMNS.slice(0, hasCaches ? columns.length - shared.length : 0)];
  return [
    ...warnings,
    ...tableLines('NODE', nodeRows, nodeColumns, nameWidth),
    { text: '' },
    ...(view.volumes.length === 0
      ? [{ text: shorten('No client is attached to any volume.', size.columns) }]
      : tableLines('VOLUME', volumes, columns, nameWidth)),
  ].slice(0, size.rows);
}
