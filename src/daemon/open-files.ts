/**
 * Derives the NBD client limit from the open file limit, so that attached clients never run out of descriptors. Node
 * raises the soft limit to the hard limit at startup.
 */
import { readFileSync } from 'node:fs';

/** Descriptors reserved for logs, libraries and connections to other nodes. */
const RESERVED = 64;
/** The cap for very high open file limits. */
const MAX_CLIENTS = 16_384;

/** Returns the soft limit of a process. Linux allows no unlimited value. */
export function openFileLimit(pid: number | 'self'): number {
  return Number(
    /^Max open files\s+(\d+)/m.exec(readFileSync(`/proc/${pid}/limits`, 'latin1'))?.[1] ?? Number.MAX_SAFE_INTEGER,
  );
}

/** The store takes half of the descriptors. */
export function maxNbdClients(openFiles = openFileLimit('self')): number {
  return Math.max(1, Math.min(MAX_CLIENTS, Math.floor(openFiles / 2) - RESERVED));
}
