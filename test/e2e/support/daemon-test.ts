/** Declares a test with real daemons, which needs a long timeout. */
import { it } from 'vitest';

/** Allows for a busy machine. */
const TIMEOUT_MS = 15 * 60_000;

export function daemonTest(name: string, body: () => Promise<void>): void {
  it(name, { timeout: TIMEOUT_MS }, body);
}
