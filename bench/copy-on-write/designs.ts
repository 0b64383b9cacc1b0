/** The copy-on-write designs that ADR 41 compares. One of them is the product's own policy. */
import {
  type BlockEntry,
  countUnits,
  MAX_SOURCES,
  UNITS,
  UNITS_PER_SUB_BLOCK,
  type UnitRange,
} from '../../src/mapper/index.ts';
import { selectFold } from '../../src/volume/serving/fold-policy.ts';

export interface Design {
  readonly name: string;
  readonly granuleUnits: number;
  readonly maxSources: number;
  fold(entry: BlockEntry, written: UnitRange): readonly number[];
}

const similar: Design['fold'] = (entry, written) => selectFold(entry, written)!;
const smallest: Design['fold'] = (entry, written) => similar(entry, written).slice(0, 1);
/** Each snapshot repeats the copy of the newer source, so a block that is half written is completed instead. */
const newerOrBoth: Design['fold'] = (entry) => (countUnits(entry)[0]! >= UNITS / 2 ? [0, 1] : [0]);
const allButOldest: Design['fold'] = ({ sources }) => [...sources.keys()].slice(0, -1);

export const DESIGNS: readonly Design[] = [
  { name: '64 KiB, 2 sources', granuleUnits: UNITS_PER_SUB_BLOCK, maxSources: 2, fold: newerOrBoth },
  { name: '64 KiB, 8 sources', granuleUnits: UNITS_PER_SUB_BLOCK, maxSources: MAX_SOURCES, fold: similar },
  { name: '4 KiB, 2 sources', granuleUnits: 1, maxSources: 2, fold: newerOrBoth },
  { name: '4 KiB, 4 sources', granuleUnits: 1, maxSources: 4, fold: similar },
  { name: '4 KiB, 8 sources, fold the smallest', granuleUnits: 1, maxSources: MAX_SOURCES, fold: smallest },
  { name: '4 KiB, 8 sources, fold all but the oldest', granuleUnits: 1, maxSources: MAX_SOURCES, fold: allButOldest },
  { name: '4 KiB, 8 sources', granuleUnits: 1, maxSources: MAX_SOURCES, fold: similar },
];
