/** The object traffic in `archipelago top`: gateways, and the busiest accounts and buckets. */
import type { ObjectLoadView, ObjectRates } from '../../../api/admin.ts';
import type { ScreenLine } from '../../../terminal/screen.ts';
import { formatSize } from '../../../terminal/sizes.ts';
import {
  type Column,
  chooseColumns,
  formatIops,
  formatLatency,
  missingLines,
  type Order,
  type Size,
  tableLines,
} from './tables.ts';

/** A blank line and the header. */
const TABLE_ROWS = 2;

interface Row extends ObjectRates {
  readonly name: string;
  readonly public?: boolean | null;
}

const COLUMNS: readonly Column<Row>[] = [
  { title: 'REQ/S', width: 6, priority: 9, order: 'iops', text: (row) => formatIops(row.requestsPerSecond) },
  { title: 'ERR/S', width: 6, priority: 6, text: (row) => formatIops(row.errorsPerSecond) },
  { title: 'READ/S', width: 6, priority: 7, order: 'throughput', text: (row) => formatSize(row.readBytesPerSecond) },
  { title: 'WRITE/S', width: 7, priority: 7, order: 'throughput', text: (row) => formatSize(row.writeBytesPerSecond) },
  { title: 'LATENCY', width: 7, priority: 5, order: 'latency', text: (row) => formatLatency(row.latencyMs) },
  {
    title: 'ACCESS',
    width: 7,
    priority: 8,
    text: (row) => (row.public ? 'public' : row.public === null ? 'unknown' : '-'),
  },
];

/** Returns at most `size.rows` lines, and none for a cluster without gateways. */
export function objectLines(view: ObjectLoadView, order: Order, size: Size): ScreenLine[] {
  if (view.nodes.length === 0 && view.missing.length === 0) return [];
  const warnings = missingLines(view.missing, 'the object traffic', size.columns);
  const allBuckets = (view.buckets ?? []).map((row) => ({ ...row, name: `${row.account}/${row.name}` }));
  const lists = [view.accounts, allBuckets].filter(({ length }) => length > 0);
  const free = Math.max(0, size.rows - warnings.length - TABLE_ROWS * (1 + lists.length) - 1);
  // The total replaces the single gateways if they would displace too many accounts.
  const showsNodes = view.nodes.length <= Math.max(free / 3, free - lists.flat().length);
  const gateways = [
    ...(showsNodes ? view.nodes : []),
    { name: showsNodes ? 'total' : `all ${view.nodes.length}`, ...view.total },
  ];
  const left = free - (gateways.length - 1);
  const accounts = view.accounts.slice(0, Math.max(Math.ceil(left / 2), left - allBuckets.length));
  const buckets = allBuckets.slice(0, left - accounts.length);
  const { nameWidth, columns } = chooseColumns(
    'GATEWAY',
    COLUMNS,
    [...gateways, ...accounts, ...buckets],
    order,
    size.columns,
  );
  const rates = columns.filter(({ title }) => title !== 'ACCESS');
  const table = (title: string, rows: readonly Row[], shown = rates) =>
    rows.length === 0 ? [] : [{ text: '' }, ...tableLines(title, rows, shown, nameWidth)];
  return [
    ...table('GATEWAY', gateways),
    ...warnings,
    ...table('ACCOUNT', accounts),
    ...table('BUCKET', buckets, columns),
  ].slice(0, size.rows);
}
