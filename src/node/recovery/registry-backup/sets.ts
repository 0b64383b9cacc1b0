/**
 * How a copy of the registry lies in the store: a set of parts for each node that has led, and for each incarnation of
 * the cluster.
 */
import { createHash } from 'node:crypto';

/** Part 0 is the whole, and as many as these at most are changes. */
export const LAST_PART = 31;

/** A node is alone with its set, so two that believe to lead do not write over each other's. */
export function setOf(incarnation: number, node: string): number {
  return createHash('sha256').update(`${incarnation}/${node}`).digest().readUIntBE(0, 6);
}
