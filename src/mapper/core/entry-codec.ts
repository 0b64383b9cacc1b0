/**
 * The two stored forms of a partial entry, for leaf pages and journal records. Integers are big-endian.
 *
 * The *bitmap form* is used whenever it can express the entry: one base, and whole sub-blocks.
 *
 *      0  8  generation of the own object
 *      8  8  generation of the base; zero for zeros. The page or record stores its index, if that is not the block's
 *     16  8  presence: bit i is set if the own object holds sub-block i
 *
 * The *extent form* expresses any other entry. It takes at most 523 bytes.
 *
 *      0  1  number of sources, 2 to 8
 *      1  1  bit i is set if the index of source i is not that of the block. Bit 0 is clear
 *      2  1  number of words in the layout
 *      3     for each source: generation, index if its bit is set, and peak units, each in the shortest unsigned LEB128
 *            the words of the layout, 2 bytes each: see `layout.ts`
 */
import { assert, type Generation, writeCounter } from '../../base/index.ts';
import {
  type BlockEntry,
  entryOfRuns,
  extentEnd,
  hasBitmapForm,
  MAX_SOURCES,
  type Source,
  SUB_BLOCKS,
  sameObject,
  sourceAt,
  UNITS_PER_SUB_BLOCK,
} from './entry.ts';
import { parseLayout, toRun, UNITS } from './layout.ts';

export const BITMAP_FORM_BYTES = 24;
const EXTENT_HEADER_BYTES = 3;
const MAX_VARINT_BYTES = 8;

interface BitmapForm {
  readonly generation: Generation;
  readonly base: Generation;
  readonly baseIndex: number;
  readonly presenceLow: number;
  readonly presenceHigh: number;
}

/** Returns the index of the base of an entry in bitmap form. */
export function baseIndexOf({ sources }: BlockEntry): number {
  return sources.at(-1)!.index;
}

function toBitmapForm(entry: BlockEntry): BitmapForm {
  const presence = [0, 0];
  for (let unit = 0; unit < UNITS; ) {
    const end = extentEnd(entry, unit);
    if (sourceAt(entry, unit) === 0)
      for (let bit = unit / UNITS_PER_SUB_BLOCK; bit < end / UNITS_PER_SUB_BLOCK; bit++)
        presence[bit >> 5]! |= 1 << (bit & 31);
    unit = end;
  }
  return {
    generation: entry.sources[0].generation,
    base: entry.sources[1]?.generation ?? (0 as Generation),
    baseIndex: baseIndexOf(entry),
    presenceLow: presence[0]! >>> 0,
    presenceHigh: presence[1]! >>> 0,
  };
}

export function fromBitmapForm(index: number, form: BitmapForm): BlockEntry {
  const runs: number[] = [];
  for (let bit = 0, previous = -1; bit < SUB_BLOCKS; bit++) {
    const source = 1 - (((bit < 32 ? form.presenceLow : form.presenceHigh) >>> (bit & 31)) & 1);
    if (source !== previous) runs.push(toRun(bit * UNITS_PER_SUB_BLOCK, source));
    previous = source;
  }
  const own = { generation: form.generation, index };
  const base = { generation: form.base, index: form.baseIndex, peakUnits: UNITS };
  // An object that is its own base holds every unit. The extent form could not store it twice.
  return entryOfRuns(own, [base], sameObject(own, base) ? [toRun(0, 0)] : runs);
}

export function writeBitmapForm(view: DataView, at: number, entry: BlockEntry): void {
  const { generation, base, presenceHigh, presenceLow } = toBitmapForm(entry);
  writeCounter(view, at, generation);
  writeCounter(view, at + 8, base);
  view.setUint32(at + 16, presenceHigh);
  view.setUint32(at + 20, presenceLow);
}

export function extentFormBytes({ sources, layout }: BlockEntry): number {
  let bytes = EXTENT_HEADER_BYTES + 2 * layout.length;
  for (const { generation, index, peakUnits } of sources)
    bytes += varintBytes(generation) + (index === sources[0].index ? 0 : varintBytes(index)) + varintBytes(peakUnits);
  return bytes;
}

/** Returns the offset after the entry. */
export function writeExtentForm(view: DataView, start: number, { sources, layout }: BlockEntry): number {
  assert(sources.length > 1, 'the extent form has a base');
  let at = start + EXTENT_HEADER_BYTES;
  let placed = 0;
  for (let position = 0; position < sources.length; position++) {
    const { generation, index, peakUnits } = sources[position]!;
    at = writeVarint(view, at, generation);
    if (index !== sources[0].index) {
      placed |= 1 << position;
      at = writeVarint(view, at, index);
    }
    at = writeVarint(view, at, peakUnits);
  }
  view.setUint8(start, sources.length);
  view.setUint8(start + 1, placed);
  view.setUint8(start + 2, layout.length);
  for (let word = 0; word < layout.length; word++, at += 2) view.setUint16(at, layout.charCodeAt(word));
  return at;
}

/**
 * Reads the entry of block `index`, which must end at or before `end`. Returns null if it is invalid. An entry has
 * only one valid encoding, so `extentFormBytes` returns the length that was read.
 */
export function readExtentForm(view: DataView, start: number, end: number, index: number): BlockEntry | null {
  let at = start + EXTENT_HEADER_BYTES;
  if (at > end) return null;
  const count = view.getUint8(start);
  const placed = view.getUint8(start + 1);
  if (count < 2 || count > MAX_SOURCES || placed >> count !== 0 || (placed & 1) !== 0) return null;
  const next = (): number | null => {
    const value = readVarint(view, at, end);
    if (value !== null) at += varintBytes(value);
    return value;
  };
  const sources = new Array<Source>(count) as [Source];
  for (let position = 0; position < count; position++) {
    const isPlaced = ((placed >> position) & 1) === 1;
    const generation = next() as Generation | null;
    const objectIndex = isPlaced ? next() : index;
    if (generation === null || objectIndex === null || (isPlaced && objectIndex === index)) return null;
    const peakUnits = next();
    if (peakUnits === null || peakUnits > UNITS) return null;
    const source = { generation, index: objectIndex, peakUnits };
    if (sources.some((earlier) => sameObject(earlier, source))) return null;
    sources[position] = source;
  }
  const layoutEnd = at + 2 * view.getUint8(start + 2);
  if (sources[0].generation === 0 || layoutEnd > end) return null;
  const words: number[] = [];
  for (; at < layoutEnd; at += 2) words.push(view.getUint16(at));
  const layout = parseLayout(words, count);
  if (layout === null) return null;
  const entry = { sources, layout };
  return hasBitmapForm(entry) ? null : entry;
}

function varintBytes(value: number): number {
  let bytes = 1;
  for (let limit = 128; value >= limit; limit *= 128) bytes++;
  return bytes;
}

function writeVarint(view: DataView, start: number, value: number): number {
  let at = start;
  let rest = value;
  for (; rest >= 128; rest = Math.floor(rest / 128)) view.setUint8(at++, 128 + (rest % 128));
  view.setUint8(at, rest);
  return at + 1;
}

function readVarint(view: DataView, start: number, end: number): number | null {
  let value = 0;
  for (let at = start, weight = 1; at < Math.min(end, start + MAX_VARINT_BYTES); at++, weight *= 128) {
    const byte = view.getUint8(at);
    value += (byte % 128) * weight;
    if (byte < 128) return Number.isSafeInteger(value) && (byte > 0 || at === start) ? value : null;
  }
  return null;
}
