/** The output of `bench/disks.ts`: progress lines, Markdown tables and JSON results. */
import type { BenchResult } from '../main.ts';
import { note } from '../support/figures.ts';
import type { Comparison, Figures, SideResult } from './measure.ts';

const COSTS: readonly (readonly [string, (figures: Figures) => number])[] = [
  ['p99 latency, ms', ({ p99Ms }) => p99Ms],
  ['CPU, µs', ({ cpuUs }) => cpuUs],
  ['Store operations', ({ storeOperations }) => storeOperations],
  ['Store KiB', ({ storeBytes }) => storeBytes / 1024],
];

/** Archipelago and one other side. */
interface Row {
  readonly ours: SideResult;
  readonly other: SideResult | null;
  readonly target: number | null;
}

export function formatNumber(value: number): string {
  if (!Number.isFinite(value)) return '-';
  return Number(value.toPrecision(3)).toLocaleString('en-US', { maximumFractionDigits: 2 });
}

export function printTable(header: readonly string[], rows: readonly (readonly string[])[]): void {
  note(`\n| ${header.join(' | ')} |\n|${'---|'.repeat(header.length)}`);
  for (const row of rows) note(`| ${row.join(' | ')} |`);
}

export function printProgress({ load, sides }: Comparison): void {
  note(`${load.name}: ${load.title}`);
  for (const side of sides) {
    const costs = COSTS.map(([name, read]) => `${name}: ${formatNumber(read(side))}`).join('; ');
    const turns = side.iopsByTurn.map(formatNumber).join(' ');
    note(`  ${side.name.padEnd(27)} ${formatNumber(side.iops).padStart(8)} IOPS (${turns}); ${costs}`);
  }
}

export function printTables(comparisons: readonly Comparison[]): void {
  for (const [group, members] of Map.groupBy(comparisons, ({ load }) => load.name.split('/')[0])) {
    note(`\n${group}: each pair is Archipelago / peer. CPU and store figures are per request.`);
    const header = ['Load', 'Peer', 'Ratio', 'Target', 'IOPS', ...COSTS.map(([name]) => name)];
    printTable(
      header,
      members.flatMap((comparison) => listRows(comparison).map((row) => [comparison.load.title, ...formatRow(row)])),
    );
  }
}

export function toResults(comparison: Comparison): BenchResult[] {
  return listRows(comparison).map(({ ours, other }) => ({
    case: other === null ? comparison.load.name : `${comparison.load.name}: ${other.name}`,
    ours: Math.round(ours.iops),
    peer: other && Math.round(other.iops),
    ratio: other && Number((ours.iops / other.iops).toFixed(3)),
    unit: 'IOPS',
  }));
}

/** Returns one row for the fastest peer, and one for each reference. */
function listRows({ load, sides }: Comparison): Row[] {
  const ours = sides[0] as SideResult;
  const fastest = sides.filter(({ role }) => role === 'peer').sort((a, b) => b.iops - a.iops)[0];
  const rows = sides
    .filter((side) => side === fastest || side.role === 'reference')
    .map((other) => ({ ours, other, target: other === fastest ? load.target : (other.target ?? null) }));
  return rows.length > 0 ? rows : [{ ours, other: null, target: null }];
}

function formatRow({ ours, other, target }: Row): string[] {
  const pair = (read: (figures: Figures) => number) =>
    (other === null ? [ours] : [ours, other]).map((side) => formatNumber(read(side))).join(' / ');
  const ratio = other === null ? '-' : (ours.iops / other.iops).toFixed(2);
  const verdict = target === null ? '-' : `${target}${Number(ratio) < target ? ', missed' : ''}`;
  return [other?.name ?? '-', ratio, verdict, pair(({ iops }) => iops), ...COSTS.map(([, read]) => pair(read))];
}
