/**
 * How many clients fit into what this process may open: a new one that does not is refused, so that those that are
 * attached never want for a descriptor. Node raises the soft limit to the hard one when it starts.
 */
import { readFileSync } from 'node:fs';

/** For logs, libraries and connections to other nodes. */
const RESERVED = 64;
/** Where the limit is no limit. */
const MAX_CLIENTS = 16_384;

/** The soft limit of a process. Linux allows no unlimited value. */
export function openFileLimit(pid: number | 'self'): number {
  return Number(
    /^Max open files\s+(\d+)/m.exec(readFileSync(`/proc/${pid}/limits`, 'latin1'))?.[1] ?? Number.MAX_SAFE_INTEGER,
  );
}

/** The store takes half of the descriptors. */
export function maxNbdClients(openFiles = openFileLimit('self')): number {
  return Math.max(1, Math.min(MAX_CLIENTS, Math.floor(openFiles / 2) - RESERVED));
}
