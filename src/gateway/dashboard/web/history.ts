/** The bounded histories that a tab keeps: load samples and events. */

/** How long a tab keeps its own samples. Older ones come from the nodes. */
export const LIVE_MS = 10 * 60_000;
const MAX_SAMPLES = 700;
/** Samples arrive each second. A longer pause than this is drawn as a gap. */
const MAX_PAUSE_MS = 4000;
/** A large cluster sends its load less often. */
const PAUSE_MS_PER_NODE = 20;
export const MAX_EVENTS = 500;

/** A null value marks the start of a period without data. */
export interface Sample<Value> {
  timeMs: number;
  value: Value | null;
}

export function addSample<Value>(samples: readonly Sample<Value>[], timeMs: number, value: Value | null, nodes = 0) {
  // The second condition keeps the order if the clock was set back.
  const kept = samples.filter((sample) => sample.timeMs > timeMs - LIVE_MS && sample.timeMs < timeMs);
  const last = kept.at(-1);
  if (last !== undefined && timeMs - last.timeMs > MAX_PAUSE_MS + nodes * PAUSE_MS_PER_NODE)
    kept.push({ timeMs: last.timeMs + 1, value: null });
  kept.push({ timeMs, value });
  return kept.slice(-MAX_SAMPLES);
}

/** Fills the time before and between the live samples with recorded ones, each of which ends a period of `stepMs`. */
export function fillSamples<Value>(live: readonly Sample<Value>[], recorded: readonly Sample<Value>[], stepMs: number) {
  const isRecorded = (atMs: number) =>
    recorded.some(({ timeMs, value }) => value !== null && timeMs - stepMs < atMs && atMs <= timeMs);
  const filled: Sample<Value>[] = [];
  let next = 0;
  let isInGap = true;
  for (const sample of live) {
    for (; next < recorded.length && recorded[next]!.timeMs <= sample.timeMs; next++)
      if (isInGap && recorded[next]!.timeMs < sample.timeMs) filled.push(recorded[next]!);
    const last = filled.at(-1);
    // Neither source covers the time since the end of the record.
    if (isInGap && last?.value != null && sample.timeMs - last.timeMs > stepMs + MAX_PAUSE_MS)
      filled.push({ timeMs: last.timeMs + 1, value: null });
    isInGap = sample.value === null;
    if (!isInGap || !isRecorded(sample.timeMs)) filled.push(sample);
  }
  return live.length === 0 ? recorded : filled;
}

/** The time that one point of a chart stands for. A longer history has fewer points, and is drawn less often. */
export function stepOf(samples: readonly Sample<unknown>[]): number {
  const spanMs = (samples.at(-1)?.timeMs ?? 0) - (samples[0]?.timeMs ?? 0);
  return spanMs < 120_000 ? 1 : spanMs < 300_000 ? 3000 : spanMs <= LIVE_MS ? 6000 : 10_000;
}

/** Groups the samples of each step. A gap stays a group of its own, without values. */
export function groupSamples<Value>(samples: readonly Sample<Value>[], stepMs: number) {
  const groups: { timeMs: number; values: Value[] }[] = [];
  for (const { timeMs, value } of samples) {
    const last = groups.at(-1);
    if (value !== null && last?.values.length && Math.floor(last.timeMs / stepMs) === Math.floor(timeMs / stepMs)) {
      last.values.push(value);
      last.timeMs = timeMs;
    } else groups.push({ timeMs, values: value === null ? [] : [value] });
  }
  return groups;
}

/**
 * Returns the newest events of both lists, newest first, each once. Ids are decimal numbers that grow. Routine events
 * have a limit of their own, so that they do not displace the others.
 */
export function mergeEvents<Event extends { id: string; routine?: true }>(
  known: readonly Event[],
  added: readonly Event[],
): Event[] {
  const byId = new Map([...added, ...known].map((event) => [event.id, event]));
  const counts = { routine: 0, other: 0 };
  return [...byId.values()]
    .sort((a, b) => Number(BigInt(b.id) - BigInt(a.id)))
    .filter(({ routine }) => ++counts[routine ? 'routine' : 'other'] <= MAX_EVENTS);
}
