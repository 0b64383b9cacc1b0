/** The layout of registry backups in the store: one set of parts per incarnation and per node that has been leader. */
import { createHash } from 'node:crypto';

/** Part 0 is the full backup. Parts 1 to `LAST_PART` are incremental. */
export const LAST_PART = 31;

/** Each node has its own set, so a deposed leader cannot overwrite the backup of the current one. */
export function setOf(incarnation: number, node: string): number {
  return createHash('sha256').update(`${incarnation}/${node}`).digest().readUIntBE(0, 6);
}
