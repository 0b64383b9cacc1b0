/** The output of `bench/disks.ts`: progress lines, Markdown tables and JSON results. */
import type { BenchResult } from '../main.ts';
import { note } from '../support/figures.ts';
import { median } from '../support/processes.ts';
import { type Load, MIB } from './loads.ts';
import type { Comparison, SideResult } from './measure.ts';
import type { Figures } from './turn.ts';

interface Column {
  readonly title: string;
  read(figures: Figures): number;
}

const IOPS: Column = { title: 'IOPS', read: ({ rate }) => rate };
const TRANSACTIONS: Column = { ...IOPS, title: 'Transactions per second' };
const P99: Column = { title: 'p99 latency, ms', read: ({ p99Ms }) => p99Ms };
const STREAM: Column = { title: 'Stream, MiB/s', read: ({ streamBytesPerSecond }) => streamBytesPerSecond / MIB };
const COSTS: readonly Column[] = [
  { title: 'CPU, µs', read: ({ cpuUs }) => cpuUs },
  { title: 'Store operations', read: ({ storeOperations }) => storeOperations },
  { title: 'Store KiB', read: ({ storeBytes }) => storeBytes / 1024 },
];
const CACHE: readonly Column[] = [
  { title: 'Hits, %', read: ({ hitRatio = Number.NaN }) => 100 * hitRatio },
  { title: 'Memory, MiB', read: ({ memoryMib = Number.NaN }) => memoryMib },
];

const DRAIN: readonly Column[] = [
  { title: 'Drain, ms', read: ({ drainMs = Number.NaN }) => drainMs },
  { title: 'MiB per disk and turn', read: ({ writtenBytesPerDisk = Number.NaN }) => writtenBytesPerDisk / MIB },
];

/** Archipelago and one other side. */
interface Row {
  readonly load: Load;
  readonly ours: SideResult;
  readonly other: SideResult | null;
  readonly ratio: number | null;
}

export function formatNumber(value: number): string {
  if (!Number.isFinite(value)) return '-';
  return Number(value.toPrecision(3)).toLocaleString('en-US', { maximumFractionDigits: 2 });
}

export function printTable(header: readonly string[], rows: readonly (readonly string[])[]): void {
  note(`\n| ${header.join(' | ')} |\n|${'---|'.repeat(header.length)}`);
  for (const row of rows) note(`| ${row.join(' | ')} |`);
}

/** Prints all turns and the finished rows, so that an interrupted run keeps its results. */
export function printProgress(comparison: Comparison, elapsedMs: number): void {
  const { load, sides } = comparison;
  const [compared, ...others] = listColumns(load);
  note(`${load.name}: ${load.title} (${Math.round(elapsedMs / 1000)} s)`);
  for (const side of sides) {
    const format = (column: Column) => `${column.title}: ${formatNumber(readMedian(side, column))}`;
    const turns = side.turns.map(compared.read).map(formatNumber).join(' ');
    note(`  ${side.name.padEnd(37)} ${format(compared)} (${turns}); ${others.map(format).join('; ')}`);
  }
  for (const row of listRows(comparison)) note(`  | ${formatRow(row).join(' | ')} |`);
}

export function printTables(comparisons: readonly Comparison[]): void {
  for (const [group, rows] of Map.groupBy(comparisons.flatMap(listRows), ({ load }) => load.name.split('/')[0])) {
    note(`\n${group}: each pair is Archipelago / peer. CPU and store figures are per request or transaction.`);
    const titles = listColumns((rows[0] as Row).load).map(({ title }) => title);
    printTable(['Load', 'Peer', 'Ratio', 'Target', ...titles], rows.map(formatRow));
  }
}

export function toResults(comparison: Comparison): BenchResult[] {
  const [compared] = listColumns(comparison.load);
  const round = (value: number) => Number(value.toPrecision(4));
  return listRows(comparison).map(({ load, ours, other, ratio }) => ({
    case: other === null ? load.name : `${load.name}: ${other.name}`,
    ours: round(readMedian(ours, compared)),
    peer: other && round(readMedian(other, compared)),
    ratio: ratio && round(ratio),
    unit: compared.title,
  }));
}

/** The ratios are those of the first column. */
function listColumns(load: Load): readonly [Column, ...Column[]] {
  if ('diskCache' in load) return [IOPS, P99, COSTS[0]!, ...CACHE];
  if (load.comparesLatency) return [P99, IOPS, STREAM];
  return ['fio' in load ? IOPS : TRANSACTIONS, P99, ...COSTS, ...(load.includesDrain ? DRAIN : [])];
}

function readMedian({ turns }: SideResult, { read }: Column): number {
  return median(turns.map(read));
}

/** Returns one row for the fastest peer, and one for each reference. */
function listRows({ load, sides }: Comparison): Row[] {
  const ours = sides[0] as SideResult;
  const [compared] = listColumns(load);
  const [fastest] = sides
    .filter(({ role }) => role === 'peer')
    .sort((a, b) => readMedian(b, IOPS) - readMedian(a, IOPS));
  const rows = sides
    .filter((side) => side === fastest || side.role === 'reference')
    .map((other) => ({ load, ours, other, ratio: readMedian(ours, compared) / readMedian(other, compared) }));
  return rows.length > 0 ? rows : [{ load, ours, other: null, ratio: null }];
}

function formatRow(row: Row): string[] {
  const { load, ours, other, ratio } = row;
  const pair = (column: Column) =>
    (other === null ? [ours] : [ours, other]).map((side) => formatNumber(readMedian(side, column))).join(' / ');
  return [load.title, other?.name ?? '-', ratio?.toFixed(2) ?? '-', formatTarget(row), ...listColumns(load).map(pair)];
}

function formatTarget({ load, other, ratio }: Row): string {
  if (other === null || other.target === null) return '-';
  const shown = Number(ratio?.toFixed(2));
  const isMet = load.comparesLatency ? shown <= other.target : shown >= other.target;
  return `${load.comparesLatency ? 'at most ' : ''}${other.target}${isMet ? '' : ', missed'}`;
}
