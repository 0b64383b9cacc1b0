/**
 * Divides the credit of a data link. Forwarded I/O keeps its credit for as long as the owner's store takes, so stalled
 * volumes can use up the shared part. The rest of the credit provides a share for every other volume.
 */
import { DEFAULT_LIMITS, type Limits, type Link } from '../../net/index.ts';

/** A connection has the smaller of both ends' limits. */
export const DATA_LINK_LIMITS = {
  maxOutstandingRequests: 16_384,
  maxOutstandingBytes: 512 << 20,
} satisfies Partial<Limits>;

const { maxOutstandingRequests: SHARED_REQUESTS, maxOutstandingBytes: SHARED_BYTES } = DEFAULT_LIMITS;
const GUARANTEED_REQUESTS = 32;
const GUARANTEED_BYTES = 1 << 20;

/** Returns true if a volume with `requests` and `bytes` in flight may forward an I/O of `nextBytes`. */
export function isWithinShare(link: Link, requests: number, bytes: number, nextBytes: number): boolean {
  if (requests < GUARANTEED_REQUESTS && bytes < GUARANTEED_BYTES) return true;
  return link.outstandingRequests < SHARED_REQUESTS && link.outstandingBytes + nextBytes <= SHARED_BYTES;
}
