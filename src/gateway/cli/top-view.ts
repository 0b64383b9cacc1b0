/** Renders the cluster's load as text, for a terminal of a given size or for a pipe. */
import type { LoadView, Rates } from '../../api/admin.ts';
import type { LOAD_ORDERS } from '../../api/load.ts';
import type { ScreenLine } from '../../terminal/screen.ts';
import { formatSize } from '../../terminal/sizes.ts';
import { shorten, visible, width } from '../../terminal/text.ts';

export type Order = (typeof LOAD_ORDERS)[number];

interface Size {
  readonly columns: number;
  readonly rows: number;
}

const UNLIMITED: Size = { columns: Number.POSITIVE_INFINITY, rows: Number.POSITIVE_INFINITY };
const NOTHING = '-';
const GAP = 2;
/** Columns are dropped before names are shortened to less than this. */
const MIN_NAME_COLUMNS = 16;
/** The nodes get at most this part of the rows. */
const NODES_PART = 1 / 3;
/** More nodes without a report are only counted. */
const MAX_NAMED_NODES = 3;

const LOAD_OF: Record<Order, (rates: Rates) => number> = {
  iops: (rates) => rates.readIops + rates.writeIops,
  throughput: (rates) => rates.readBytesPerSecond + rates.writeBytesPerSecond,
  latency: (rates) => Math.max(rates.readLatencyMs ?? 0, rates.writeLatencyMs ?? 0),
};

interface Row extends Rates {
  readonly name: string;
  readonly owner?: string | null;
  readonly clients?: number;
}

interface Column {
  readonly title: string;
  /** The minimum, so that columns stay in place while their values change. */
  readonly width: number;
  /** A narrow terminal loses the column with the lowest priority first. */
  readonly priority: number;
  readonly order?: Order;
  readonly text: (row: Row) => string;
}

const COLUMNS: readonly Column[] = [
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
const VOLUME_COLUMNS: readonly Column[] = [
  { title: 'OWNER', width: 5, priority: 4, text: (row) => shorten(row.owner ?? NOTHING, MIN_NAME_COLUMNS) },
  { title: 'CLIENTS', width: 7, priority: 2, text: (row) => String(row.clients ?? NOTHING) },
];

/** Returns at most `size.rows` lines. They exceed `size.columns` only if even one column does not fit. */
export function loadLines(view: LoadView, order: Order, size = UNLIMITED): ScreenLine[] {
  const maxNodes = Math.floor(size.rows * NODES_PART);
  const busiest = view.nodes.toSorted((a, b) => LOAD_OF[order](b) - LOAD_OF[order](a));
  const nodes = view.nodes.length <= maxNodes ? view.nodes : busiest.slice(0, maxNodes);
  const nodeRows = [...nodes, { name: nodes === view.nodes ? 'total' : `all ${view.nodes.length}`, ...view.total }];
  const warnings = view.missing.length === 0 ? [] : [missingText(view.missing)];
  const volumes = view.volumes.slice(0, Math.max(0, size.rows - warnings.length - nodeRows.length - 3));
  const { nameWidth, columns } = chooseColumns([...nodeRows, ...volumes], order, size.columns);
  const table = (title: string, rows: readonly Row[], shown: readonly Column[]): ScreenLine[] => {
    const line = (name: string, cell: (column: Column) => string) => {
      const short = shorten(visible(name), nameWidth);
      const cells = shown.map((column) => cell(column).padStart(column.width + GAP));
      return short + ' '.repeat(nameWidth - width(short)) + cells.join('');
    };
    const header: ScreenLine = { text: line(title, (column) => column.title), isHeader: true };
    return [header, ...rows.map((row) => ({ text: line(row.name, (column) => column.text(row)) }))];
  };
  const nodeColumns = columns.filter(({ title }) => COLUMNS.some((column) => column.title === title));
  return [
    ...warnings.map((text) => ({ text: shorten(visible(text), size.columns) })),
    ...table('NODE', nodeRows, nodeColumns),
    { text: '' },
    ...(view.volumes.length === 0
      ? [{ text: shorten('No client is attached to any volume.', size.columns) }]
      : table('VOLUME', volumes, columns)),
  ].slice(0, size.rows);
}

function missingText(nodes: readonly string[]): string {
  const whose = nodes.length === 1 ? 'its' : 'their';
  const names = nodes.length > MAX_NAMED_NODES ? `${nodes.length} nodes` : nodes.join(', ');
  return `No report from ${names}: the I/O of ${whose} clients is not counted.`;
}

/** Drops columns, never those of the sort order, until the names have enough space. */
function chooseColumns(
  rows: readonly Row[],
  order: Order,
  available: number,
): { nameWidth: number; columns: Column[] } {
  const longest = Math.max('VOLUME'.length, ...rows.map(({ name }) => width(visible(name))));
  let columns = [...COLUMNS, ...VOLUME_COLUMNS].map((column) => ({
    ...column,
    width: Math.max(column.width, ...rows.map((row) => column.text(row).length)),
  }));
  const remaining = () => available - columns.reduce((sum, column) => sum + column.width + GAP, 0);
  while (remaining() < Math.min(longest, MIN_NAME_COLUMNS) && columns.some((column) => column.order !== order)) {
    const lowest = Math.min(...columns.flatMap((column) => (column.order === order ? [] : column.priority)));
    columns = columns.filter((column) => column.order === order || column.priority > lowest);
  }
  return { nameWidth: Math.max(1, Math.min(longest, remaining())), columns };
}

function formatIops(iops: number): string {
  if (iops < 9999.5) return String(iops < 1 ? iops : Math.round(iops));
  if (iops < 999_500) return `${(iops / 1000).toPrecision(3)}k`;
  return `${(iops / 1_000_000).toFixed(2)}M`;
}

function formatLatency(latencyMs: number | null): string {
  if (latencyMs === null) return NOTHING;
  if (latencyMs < 999.5) return `${latencyMs < 1 ? latencyMs.toFixed(2) : latencyMs.toPrecision(3)}ms`;
  return `${(latencyMs / 1000).toFixed(1)}s`;
}
