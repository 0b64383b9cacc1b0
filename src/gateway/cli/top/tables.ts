/** The tables of `archipelago top`, which adapt to the width of the terminal. */
import type { LOAD_ORDERS } from '../../../api/load.ts';
import { quotePadded } from '../../../base/index.ts';
import type { ScreenLine } from '../../../terminal/screen.ts';
import { shorten, visible, width } from '../../../terminal/text.ts';

export type Order = (typeof LOAD_ORDERS)[number];

export interface Size {
  readonly columns: number;
  readonly rows: number;
}

export const NOTHING = '-';
const GAP = 2;
/** Columns are dropped before names are shortened to less than this. */
export const MIN_NAME_COLUMNS = 16;
/** More nodes without a report are only counted. */
const MAX_NAMED_NODES = 3;

interface Named {
  readonly name: string;
}

export interface Column<Row> {
  readonly title: string;
  /** The minimum, so that columns stay in place while their values change. */
  readonly width: number;
  /** A narrow terminal loses the column with the lowest priority first. */
  readonly priority: number;
  readonly order?: Order;
  readonly text: (row: Row) => string;
}

export function tableLines<Row extends Named>(
  title: string,
  rows: readonly Row[],
  columns: readonly Column<Row>[],
  nameWidth: number,
): ScreenLine[] {
  const line = (name: string, cell: (column: Column<Row>) => string) => {
    const short = shorten(visible(name), nameWidth);
    const cells = columns.map((column) => cell(column).padStart(column.width + GAP));
    return short + ' '.repeat(nameWidth - width(short)) + cells.join('');
  };
  const header: ScreenLine = { text: line(title, (column) => column.title), isHeader: true };
  return [header, ...rows.map((row) => ({ text: line(quotePadded(row.name), (column) => column.text(row)) }))];
}

/** Returns a warning if there are nodes. `subject` is what the figures lack. */
export function missingLines(nodes: readonly string[], subject: string, columns: number): ScreenLine[] {
  if (nodes.length === 0) return [];
  const whose = nodes.length === 1 ? 'its' : 'their';
  const names = nodes.length > MAX_NAMED_NODES ? `${nodes.length} nodes` : nodes.join(', ');
  return [
    { text: shorten(visible(`No report from ${names}: ${subject} of ${whose} clients is not counted.`), columns) },
  ];
}

/** Drops columns, never those of the sort order, until the names have enough space. */
export function chooseColumns<Row extends Named>(
  title: string,
  all: readonly Column<Row>[],
  rows: readonly Row[],
  order: Order,
  available: number,
): { nameWidth: number; columns: Column<Row>[] } {
  const longest = Math.max(title.length, ...rows.map(({ name }) => width(visible(name))));
  let columns = all.map((column) => ({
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

export function formatIops(iops: number): string {
  if (iops < 9999.5) return String(iops < 1 ? iops : Math.round(iops));
  if (iops < 999_500) return `${(iops / 1000).toPrecision(3)}k`;
  return `${(iops / 1_000_000).toFixed(2)}M`;
}

export function formatLatency(latencyMs: number | null): string {
  if (latencyMs === null) return NOTHING;
  if (latencyMs < 999.5) return `${latencyMs < 1 ? latencyMs.toFixed(2) : latencyMs.toPrecision(3)}ms`;
  return `${(latencyMs / 1000).toFixed(1)}s`;
}
