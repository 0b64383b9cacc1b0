/**
 * A short scripted failure that one rule of the ownership protocol prevents, and the planted bug that omits the rule.
 */
import type { Fence } from '../../volume/disk.ts';
import type { HistoryBug } from '../bugs/bug.ts';
import { Story } from '../story.ts';

export interface History {
  /** The rule that prevents the failure. */
  readonly rule: string;
  readonly bug: HistoryBug;
  readonly fence?: Fence;
  /** Enables merges of partial blocks. The script decides when they run. */
  readonly merges?: boolean;
  tell(story: Story): Promise<void>;
}

/** Runs a history, with or without a planted bug. Throws the first violation that a checker finds. */
export async function tellHistory(
  { fence = 'guard', merges = false, tell }: History,
  bug: HistoryBug | null,
): Promise<Story> {
  const story = new Story({ bug, fence, merges });
  await story.begin();
  await tell(story);
  await story.end();
  return story;
}
