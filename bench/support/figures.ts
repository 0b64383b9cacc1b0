/** Benchmark statistics: percentiles, and output lines that show each figure with its target. */
import type { BenchResult } from '../main.ts';

export function percentile(values: readonly number[], percent: number): number {
  const sorted = [...values].sort((a, b) => a - b);
  return sorted[Math.min(sorted.length - 1, Math.floor((sorted.length * percent) / 100))] as number;
}

/** Two consecutive measurements, which the same background load has affected. */
export interface Pair {
  readonly ours: number;
  readonly peer: number;
}

/** Runs both steps in the order of this round, and returns their seconds. */
export async function inTurn(
  round: number,
  steps: Readonly<Record<'ours' | 'peer', () => Promise<unknown>>>,
): Promise<Pair> {
  const taken = { ours: 0, peer: 0 };
  for (const who of round % 2 === 0 ? (['ours', 'peer'] as const) : (['peer', 'ours'] as const)) {
    const beganMs = performance.now();
    await steps[who]();
    taken[who] = (performance.now() - beganMs) / 1000;
  }
  return taken;
}

/** Returns the pair with the median ratio. */
export function middlePair<Each extends Pair>(pairs: readonly Each[]): Each {
  const sorted = [...pairs].sort((a, b) => a.ours / a.peer - b.ours / b.peer);
  return sorted[sorted.length >> 1] as Each;
}

/** A target: an upper or lower limit for the figure itself, or for its ratio to the peer's. */
export interface Bar {
  readonly of: 'ours' | 'ratio';
  readonly limit: number;
  readonly atLeast?: true;
}

export function figure(name: string, ours: number, peer: number | null, unit: string, bar: Bar | null): BenchResult {
  const round = (value: number) => Number(value.toPrecision(4));
  const ratio = peer === null ? null : ours / peer;
  const held = bar === null ? null : isHeld(bar, bar.of === 'ours' ? ours : (ratio as number));
  const compared = ratio === null || peer === null ? '' : `, ${ratio.toFixed(2)} × ${round(peer)}`;
  const judged =
    bar === null
      ? ''
      : `   (${held ? 'held' : 'MISSED'}: ` +
        `at ${bar.atLeast ? 'least' : 'most'} ${round(bar.limit)} ${bar.of === 'ours' ? unit : '×'})`;
  process.stdout.write(`${name.padEnd(56)} ${round(ours)} ${unit}${compared}${judged}\n`);
  return {
    case: name,
    ours: round(ours),
    peer: peer === null ? null : round(peer),
    ratio: ratio === null ? null : round(ratio),
    unit,
  };
}

function isHeld({ limit, atLeast }: Bar, value: number): boolean {
  return atLeast ? value >= limit : value <= limit;
}

export function note(text: string): void {
  process.stdout.write(`${text}\n`);
}
