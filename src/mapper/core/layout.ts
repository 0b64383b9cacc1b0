/**
 * The layout of a block: which source holds each of its units. It is a sequence of 16-bit words, in memory as in the
 * store, in the shorter of two forms. The length identifies the form:
 *
 * - Runs: one word for each run of units with the same source, `first unit * 16 + source`, in ascending order.
 * - Bit planes: a source takes 1 bit if there are two, 2 bits up to four, and 3 bits up to eight. Each group of 16
 *   units has one word for each of those bits, the lowest first. Bit i of a word belongs to unit i of the group.
 */

/** Units per block: 4 KiB each in a 4 MiB block. */
export const UNITS = 1024;
const GROUP_UNITS = 16;
const GROUPS = UNITS / GROUP_UNITS;

/** A string of the words: it is immutable, compares by value, and has a tenth of the overhead of a typed array. */
export type Layout = string & { readonly brand: 'Layout' };

export function toRun(start: number, source: number): number {
  return (start << 4) | source;
}

export function startOfRun(run: number): number {
  return run >> 4;
}

export function sourceOfRun(run: number): number {
  return run & 15;
}

function countPlanes(sources: number): number {
  return sources <= 2 ? 1 : sources <= 4 ? 2 : 3;
}

function toLayout(words: readonly number[]): Layout {
  return String.fromCharCode(...words) as Layout;
}

/** The runs must start at unit 0 and ascend, and neighbors must have different sources. */
export function packRuns(runs: readonly number[], sources: number): Layout {
  const planes = countPlanes(sources);
  if (runs.length < GROUPS * planes) return toLayout(runs);
  const words = new Array<number>(GROUPS * planes).fill(0);
  for (let at = 0; at < runs.length; at++) {
    const end = at + 1 < runs.length ? startOfRun(runs[at + 1]!) : UNITS;
    fillPlanes(words, startOfRun(runs[at]!), end, sourceOfRun(runs[at]!));
  }
  return toLayout(words);
}

function fillPlanes(words: number[], first: number, end: number, source: number): void {
  const planes = words.length / GROUPS;
  for (let unit = first; unit < end; ) {
    const count = Math.min(end - unit, GROUP_UNITS - (unit & 15));
    const bits = ((1 << count) - 1) << (unit & 15);
    for (let plane = 0, at = (unit >> 4) * planes; plane < planes; plane++, at++)
      words[at] = (source >> plane) & 1 ? words[at]! | bits : words[at]! & ~bits;
    unit += count;
  }
}

/**
 * Gives the ranges to source 0 without unpacking the runs, and counts its units. Returns null unless the layout has bit
 * planes before and after, and keeps all of its sources.
 */
export function patchPlanes(before: Layout, sources: number, ranges: readonly { first: number; end: number }[]) {
  const planes = countPlanes(sources);
  if (before.length < GROUPS * planes) return null;
  const words: number[] = [];
  for (let at = 0; at < before.length; at++) words.push(before.charCodeAt(at));
  for (const { first, end } of ranges) fillPlanes(words, first, end, 0);
  const layout = parseLayout(words, sources);
  if (layout === null) return null;
  let units = 0;
  for (let group = 0; group < GROUPS; group++) units += countBits(unitsOfSource(layout, planes, group, 0));
  return { layout, units };
}

export function sourceInLayout(layout: Layout, sources: number, unit: number): number {
  const planes = countPlanes(sources);
  if (layout.length < GROUPS * planes) return sourceOfRun(layout.charCodeAt(findRun(layout, unit)));
  let source = 0;
  for (let plane = 0; plane < planes; plane++)
    source |= ((layout.charCodeAt((unit >> 4) * planes + plane) >> (unit & 15)) & 1) << plane;
  return source;
}

/** Returns the first unit after `unit` that has another source, or `UNITS`. */
export function endOfRun(layout: Layout, sources: number, unit: number): number {
  const planes = countPlanes(sources);
  if (layout.length < GROUPS * planes) {
    const next = findRun(layout, unit) + 1;
    return next < layout.length ? startOfRun(layout.charCodeAt(next)) : UNITS;
  }
  const source = sourceInLayout(layout, sources, unit);
  for (let group = unit >> 4, wanted = 0xffff << (unit & 15); group < GROUPS; group++, wanted = 0xffff) {
    const others = ~unitsOfSource(layout, planes, group, source) & wanted & 0xffff;
    if (others !== 0) return group * GROUP_UNITS + 31 - Math.clz32(others & -others);
  }
  return UNITS;
}

/** Returns one bit for each unit of the group that the source holds. */
function unitsOfSource(layout: Layout, planes: number, group: number, source: number): number {
  let units = 0xffff;
  for (let plane = 0; plane < planes; plane++) {
    const word = layout.charCodeAt(group * planes + plane);
    units &= (source >> plane) & 1 ? word : ~word;
  }
  return units;
}

function countRuns(layout: Layout, planes: number): number {
  let runs = 1;
  for (let group = 0; group < GROUPS; group++) {
    let starts = 0;
    for (let at = group * planes; at < (group + 1) * planes; at++) {
      const word = layout.charCodeAt(at);
      const previousBit = group === 0 ? word & 1 : layout.charCodeAt(at - planes) >> 15;
      starts |= word ^ ((word << 1) | previousBit);
    }
    runs += countBits(starts & 0xffff);
  }
  return runs;
}

function countBits(word: number): number {
  let count = 0;
  for (let rest = word; rest !== 0; rest &= rest - 1) count++;
  return count;
}

/** Returns the position of the run that contains the unit. */
function findRun(layout: Layout, unit: number): number {
  let low = 0;
  let high = layout.length - 1;
  while (low < high) {
    const middle = (low + high + 1) >> 1;
    if (startOfRun(layout.charCodeAt(middle)) <= unit) low = middle;
    else high = middle - 1;
  }
  return low;
}

/** Returns null unless `packRuns` produces these words, and each source after the first holds a unit. */
export function parseLayout(words: readonly number[], sources: number): Layout | null {
  const planes = countPlanes(sources);
  if (words.length === 0 || words.length > GROUPS * planes) return null;
  const layout = toLayout(words);
  const used = words.length < GROUPS * planes ? sourcesOfRuns(words) : sourcesOfPlanes(layout, sources);
  return used !== null && (used | 1) === 2 ** sources - 1 ? layout : null;
}

/** Returns one bit for each source in use, or null if the runs are invalid. */
function sourcesOfRuns(runs: readonly number[]): number | null {
  if (startOfRun(runs[0]!) !== 0 || startOfRun(runs.at(-1)!) >= UNITS) return null;
  let used = 1 << sourceOfRun(runs[0]!);
  for (let at = 1; at < runs.length; at++) {
    const run = runs[at]!;
    const previous = runs[at - 1]!;
    if (startOfRun(run) <= startOfRun(previous) || sourceOfRun(run) === sourceOfRun(previous)) return null;
    used |= 1 << sourceOfRun(run);
  }
  return used;
}

/** Returns one bit for each source in use, or null if runs would be shorter. */
function sourcesOfPlanes(layout: Layout, sources: number): number | null {
  const planes = countPlanes(sources);
  if (countRuns(layout, planes) < layout.length) return null;
  let used = 0;
  for (let source = 0; source < 1 << planes; source++) {
    let group = 0;
    while (group < GROUPS && unitsOfSource(layout, planes, group, source) === 0) group++;
    if (group < GROUPS) used |= 1 << source;
  }
  return used;
}
