/** Declares a test with real daemons, which needs a long timeout. */
import { it } from 'vitest';

/** Allows for a busy machine. */
const STORY_TIMEOUT_MS = 8 * 60_000;

export function stories(name: string, story: () => Promise<void>): void {
  it(name, { timeout: STORY_TIMEOUT_MS }, story);
}
