/**
 * A model of copy-on-write designs on an aged volume: space, map size and read operations.
 *
 * It applies random 4 KiB writes to real map entries of a full 128 MiB volume. It has no store and no background
 * merges, and its results do not depend on the machine.
 */
import { type Generation, Prng } from '../src/base/index.ts';
import { BITMAP_FORM_BYTES, extentFormBytes } from '../src/mapper/core/entry-codec.ts';
import { type BlockEntry, extentsOf, hasBitmapForm, plainEntry, UNITS, withUnits } from '../src/mapper/index.ts';
import { DESIGNS, type Design } from './copy-on-write/designs.ts';
import type { BenchResult } from './main.ts';

const BLOCKS = 32;
const UNITS_PER_MIB = 256;
const PLAIN_ENTRY_BYTES = 8;

const LOADS = [
  { name: '30 snapshots', snapshots: 30, kept: 30, writes: 64 },
  { name: '30 snapshots, a tenth of the writes', snapshots: 30, kept: 30, writes: 6 },
  { name: '300 snapshots, 24 kept', snapshots: 300, kept: 24, writes: 64 },
];

type ModelMap = readonly BlockEntry[];

function write(design: Design, entry: BlockEntry, generation: Generation, unit: number): BlockEntry {
  const first = unit - (unit % design.granuleUnits);
  const written = { first, end: first + design.granuleUnits };
  const [own] = entry.sources;
  const isFull = own.generation !== generation && entry.sources.length === design.maxSources;
  const sources = isFull ? design.fold(entry, written) : [];
  const folded = isFull ? extentsOf(entry).filter(({ source }) => sources.includes(source)) : [];
  return withUnits(entry, { generation, index: own.index }, [written, ...folded]);
}

/** Returns the maps of all snapshots, and then the volume's. */
function age(design: Design, { snapshots, writes }: { snapshots: number; writes: number }): ModelMap[] {
  const prng = new Prng(1);
  const maps = [Array.from({ length: BLOCKS }, (_, index) => plainEntry({ generation: 1 as Generation, index }))];
  while (maps.length <= snapshots) {
    const map = [...maps.at(-1)!];
    const generation = maps.push(map) as Generation;
    for (let count = 0; count < writes; count++) {
      const index = prng.below(BLOCKS);
      map[index] = write(design, map[index]!, generation, prng.below(UNITS));
    }
  }
  return maps;
}

/** Returns the size of the objects that the volume and its `kept` newest snapshots use, beyond the volume's size. */
function countAddedMib(maps: readonly ModelMap[], kept: number): number {
  let units = 0;
  for (let index = 0; index < BLOCKS; index++) {
    const used = maps.slice(-kept - 1).flatMap((map) => map[index]!.sources.map(({ generation }) => generation));
    for (const generation of new Set(used)) units += maps[generation - 1]![index]!.sources[0].peakUnits;
  }
  return (units - BLOCKS * UNITS) / UNITS_PER_MIB;
}

function measureEntry(entry: BlockEntry): number {
  if (entry.sources.length === 1) return PLAIN_ENTRY_BYTES;
  return hasBitmapForm(entry) ? BITMAP_FORM_BYTES : extentFormBytes(entry);
}

function countReadsPerMib(entry: BlockEntry): number {
  let reads = 0;
  for (let first = 0; first < UNITS; first += UNITS_PER_MIB)
    reads += new Set(extentsOf(entry, first, first + UNITS_PER_MIB).map(({ source }) => source)).size;
  return reads / (UNITS / UNITS_PER_MIB);
}

export async function run(): Promise<BenchResult[]> {
  const results: BenchResult[] = [];
  for (const load of LOADS) {
    process.stdout.write(`${load.name}\n`);
    for (const design of DESIGNS) {
      const maps = age(design, load);
      const mean = (measure: (entry: BlockEntry) => number) =>
        maps.at(-1)!.reduce((sum, entry) => sum + measure(entry), 0) / BLOCKS;
      const figures = Object.entries({
        'MiB added': countAddedMib(maps, load.kept),
        'bytes per entry': mean(measureEntry),
        'operations per 1 MiB read': mean(countReadsPerMib),
      });
      const columns = figures.map(([unit, value]) => `${value.toFixed(1).padStart(8)} ${unit}`);
      process.stdout.write(`  ${design.name.padEnd(42)}${columns.join('')}\n`);
      for (const [unit, ours] of figures)
        results.push({ case: `${load.name}: ${design.name}`, ours, peer: null, ratio: null, unit });
    }
  }
  return results;
}
