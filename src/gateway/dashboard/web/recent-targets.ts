/** The targets of this browser's manual backups. The cluster records only those of its schedules. */
import { storedSignal } from '../../web/storage.ts';

const MAX_TARGETS = 5;

/** One on each line. A location has no control characters. */
const stored = storedSignal('archipelago.targets');

/** The newest first. */
export const recentTargets = (): string[] => stored.value?.split('\n') ?? [];

/** The node must have accepted the location, which then has no credentials. */
export function rememberTarget(target: string): void {
  stored.value = [...new Set([target, ...recentTargets()])].slice(0, MAX_TARGETS).join('\n');
}
