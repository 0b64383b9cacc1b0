/** The limits on a process's operations in flight in librados. docs/design/storage.md explains them. */
import type { WindowLimits } from './window.ts';

const UNLIMITED_BYTES = { sharedBytes: Number.POSITIVE_INFINITY, guaranteedBytes: Number.POSITIVE_INFINITY };

export const READ_SLOTS = 32_768;
/** A waiting read holds no data in librados, and its caller has already allocated the buffer. */
export const READ_LIMITS: WindowLimits = { sharedOperations: 16_384, guaranteedOperations: 32, ...UNLIMITED_BYTES };

/** For each kind of call that blocks a thread of the binding. */
export const CALL_SLOTS = 16;
export const CALL_LIMITS: WindowLimits = { sharedOperations: CALL_SLOTS, guaranteedOperations: 1, ...UNLIMITED_BYTES };

export const WRITE_SLOTS = 16_384;
/**
 * A write that waits for a stalled replica occupies one of its primary's `osd_client_message_cap` messages, by default
 * 256 for all clients. When none is left, that healthy OSD receives no reads either.
 */
const WRITES_PER_OSD = 48;
const MIN_OSDS = 3;

/** The bytes are limited because librados keeps a copy of each write. */
export function writeLimits(osdCount: number): WindowLimits {
  const osds = Math.max(osdCount, MIN_OSDS);
  return {
    sharedOperations: Math.min(osds * WRITES_PER_OSD, 1024),
    sharedBytes: 64 << 20,
    guaranteedOperations: Math.min(osds, 32),
    guaranteedBytes: 4 << 20,
  };
}

/** An operation on a block object counts as part of a stream from this size on. */
export const STREAM_OPERATION_BYTES = 128 << 10;
const STREAM_BYTES_PER_OSD = 2 << 20;

export const NO_LIMITS: WindowLimits = {
  sharedOperations: Number.POSITIVE_INFINITY,
  guaranteedOperations: 1,
  ...UNLIMITED_BYTES,
};

/** The limits for all streams together, while they compete with small operations. */
export function streamLimits(osdCount: number): WindowLimits {
  return { ...NO_LIMITS, sharedBytes: osdCount * STREAM_BYTES_PER_OSD };
}
