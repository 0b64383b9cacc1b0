/** The daily figures of the month, and the check that none of them grows with age. */
import { formatSize } from '../../../../src/terminal/sizes.ts';
import { DISK_CACHE_BYTES } from '../context.ts';

export const BASE_DAY = 15;
export const LAST_DAY = 30;
export const MAX_RATIO = 1.2;
/** Live memory contains neither garbage nor the allocators' reserves, but malloc also holds pooled buffers. */
export const MAX_HEAP_RATIO = 1.05;
export const MAX_MALLOC_RATIO = 1.1;
const NAMED_PARTS = 4;

export interface Figure {
  readonly title: string;
  readonly column: string;
  readonly isBytes?: true;
  /** Replaces `MAX_RATIO` for a figure that rises and falls in cycles, or whose size is configured. */
  readonly limit?: number;
  /** Replaces `MAX_RATIO`. */
  readonly ratio?: number;
}

const TABLE = {
  space: { title: 'Space over live data', column: 'space' },
  storeObjects: { title: 'Store objects', column: 'objects' },
  targetBytes: { title: 'Backup targets', column: 'targets', isBytes: true },
  targetFiles: { title: 'Files in backup targets', column: 'files' },
  registry: { title: 'Registry', column: 'registry', isBytes: true },
  raftLog: { title: 'Raft log', column: 'raft', isBytes: true },
  // LevelDB drops dead records after four write buffers of 4 MiB. `raftLog` and `registry` have the live ones.
  raftFiles: { title: 'LevelDB files', column: 'leveldb', isBytes: true, limit: 3 * (12 << 20) },
  nodeFiles: { title: 'Other files of the nodes', column: 'node-files', isBytes: true },
  // On some days, the object index's journal has up to 50 KiB, depending on the time of its last checkpoint.
  longestJournal: { title: 'Longest journal', column: 'longest-journal', isBytes: true, limit: 96 << 10 },
  journals: { title: 'Other journals', column: 'journals', isBytes: true },
  memory: { title: 'Memory, all nodes', column: 'memory', isBytes: true },
  oldestMemory: { title: 'Memory, oldest node', column: 'oldest-memory', isBytes: true },
  liveHeap: { title: 'Live heap, oldest node', column: 'heap', isBytes: true, ratio: MAX_HEAP_RATIO },
  mallocUsed: { title: 'Used by malloc, oldest node', column: 'malloc', isBytes: true, ratio: MAX_MALLOC_RATIO },
  descriptors: { title: 'Descriptors, all nodes', column: 'fds' },
  oldestDescriptors: { title: 'Descriptors, oldest node', column: 'oldest-fds' },
  guests: { title: 'Store operations per guest request', column: 'ops/request' },
  backup: { title: 'Store operations per site backup', column: 'ops/backup' },
  diskCaches: { title: 'Disk caches', column: 'caches', isBytes: true, limit: 3 * DISK_CACHE_BYTES },
  standbyStore: { title: 'Store of the standby', column: 'standby-store', isBytes: true },
  standbyMemory: { title: 'Memory of the standby', column: 'standby-memory', isBytes: true },
} as const;

export type FigureName = keyof typeof TABLE;
export const FIGURES: Readonly<Record<FigureName, Figure>> = TABLE;
export const FIGURE_NAMES = Object.keys(FIGURES) as FigureName[];

/** The parts of a figure, which is their sum. */
export type Breakdown = Readonly<Record<string, number>>;

/** A missing figure is unknown. */
export type Measurements = Partial<Record<FigureName, Breakdown>>;

export interface DayRecord {
  readonly day: number;
  readonly figures: Measurements;
  /** Measurements that help to explain the figures, and are not checked. */
  readonly context: Record<string, Breakdown>;
}

export function sumBy(amounts: Iterable<readonly [part: string, amount: number]>): Breakdown {
  const sums: Record<string, number> = {};
  for (const [part, amount] of amounts) sums[part] = (sums[part] ?? 0) + amount;
  return sums;
}

/** Returns NaN for an unknown figure. */
export function totalOf(breakdown: Breakdown | undefined): number {
  const total = Object.values(breakdown ?? {}).reduce((sum, amount) => sum + amount, 0);
  // No figure of a running site is zero, so a zero has measured nothing.
  return total > 0 && Number.isFinite(total) ? total : Number.NaN;
}

function figureOn(day: number, name: FigureName, records: readonly DayRecord[]): Breakdown | undefined {
  return records.find((each) => each.day === day)?.figures[name];
}

export function ratioOf(name: FigureName, records: readonly DayRecord[]): number {
  return totalOf(figureOn(LAST_DAY, name, records)) / totalOf(figureOn(BASE_DAY, name, records));
}

export function limitOf(name: FigureName, records: readonly DayRecord[]): number {
  const { limit, ratio = MAX_RATIO } = FIGURES[name];
  return limit ?? ratio * totalOf(figureOn(BASE_DAY, name, records));
}

/** Describes each figure that is unknown or has grown too much, the latter with the parts that have grown most. */
export function findGrowth(records: readonly DayRecord[]): string[] {
  return FIGURE_NAMES.flatMap((name) => {
    const { title } = FIGURES[name];
    const [before = {}, after = {}] = [BASE_DAY, LAST_DAY].map((day) => figureOn(day, name, records));
    const ratio = totalOf(after) / totalOf(before);
    if (Number.isNaN(ratio)) return `${title}: unknown on day ${BASE_DAY} or ${LAST_DAY}`;
    if (totalOf(after) <= limitOf(name, records)) return [];
    const parts = Object.entries(after)
      .map(([part, amount]) => ({ part, growth: amount - (before[part] ?? 0) }))
      .filter(({ growth }) => growth > 0)
      .sort((a, b) => b.growth - a.growth)
      .slice(0, NAMED_PARTS)
      .map(({ part, growth }) => `${part} +${formatFigure(name, growth)}`);
    return `${title}: day ${LAST_DAY} has ${ratio.toFixed(2)} times day ${BASE_DAY} (${parts.join(', ')})`;
  });
}

export function formatFigure(name: FigureName, value: number): string {
  if (Number.isNaN(value)) return '?';
  if (FIGURES[name].isBytes) return formatSize(value).replace(/[A-Z]$/, ' $&iB');
  return value.toFixed(value >= 100 || Number.isInteger(value) ? 0 : 2);
}
