/**
 * A short scripted failure that one rule of the ownership protocol prevents, and the planted bug that omits the rule.
 */
import type { Fence } from '../../volume/disk.ts';
import type { HistoryBug } from '../bugs/bug.ts';
import { HistoryScript } from '../history-script.ts';

export interface History {
  /** The rule that prevents the failure. */
  readonly rule: string;
  readonly bug: HistoryBug;
  readonly fence?: Fence;
  /** Enables merges of partial blocks. The script decides when they run. */
  readonly merges?: boolean;
  run(script: HistoryScript): Promise<void>;
}

/** Runs a history, with or without a planted bug. Throws the first violation that a checker finds. */
export async function runHistory(
  { fence = 'guard', merges = false, run }: History,
  bug: HistoryBug | null,
): Promise<HistoryScript> {
  const script = new HistoryScript({ bug, fence, merges });
  await script.begin();
  await run(script);
  await script.end();
  return script;
}
