/**
 * Selects the frames that a new owner replays.
 *
 * An owner has several frames in flight, so its log can end in a *gap* with stored frames beyond it. None of those was
 * acknowledged. The next owner numbers its frames from the gap on, and each of them states that number as `first`. A
 * frame is *void* if a later epoch starts at or below it.
 *
 * Invariant: the frames from the highest `start` to the gap include every acknowledged record that is not home, and a
 * frame that one replay has left out is part of no later one.
 */
import { damagedLog, type Frame } from './frames.ts';

export interface Replay {
  readonly start: number;
  /** Consecutive from `start` on. */
  readonly frames: readonly Frame[];
  /** The gap: the next sequence number. */
  readonly end: number;
}

/** `recordedEnd` is an `end` that the log once had, or 0. Throws `corrupt` if a frame that was stored is missing. */
export function selectReplay(logId: number, stored: readonly Frame[], recordedEnd: number): Replay {
  const start = highest(stored, 'start');
  const knownEnd = Math.max(recordedEnd, highest(stored, 'confirmed'));
  const valid = validFrames(stored);
  const frames: Frame[] = [];
  for (let frame = valid.get(start); frame !== undefined; frame = valid.get(frame.sequence + 1)) frames.push(frame);
  const end = start + frames.length;
  if (end < knownEnd) throw damagedLog(logId, `frame ${end} is missing, although the log has reached ${knownEnd - 1}`);
  return { start, frames, end };
}

/** Selects what is left of a damaged log. The frames may have gaps, and may include unacknowledged writes. */
export function salvageReplay(stored: readonly Frame[]): Replay {
  const start = highest(stored, 'start');
  const frames = [...validFrames(stored).values()].filter(({ sequence }) => sequence >= start);
  return { start, frames: frames.sort((a, b) => a.sequence - b.sequence), end: highest(stored, 'sequence') + 1 };
}

function highest(frames: readonly Frame[], field: 'start' | 'confirmed' | 'sequence'): number {
  return frames.reduce((most, frame) => Math.max(most, frame[field]), 1);
}

/** Returns the frames that are not void, by sequence number. */
function validFrames(stored: readonly Frame[]): Map<number, Frame> {
  const firstOfEpoch = new Map<number, number>();
  // An owner that has repeated its takeover has stated several.
  for (const { epoch, first } of stored) firstOfEpoch.set(epoch, Math.min(first, firstOfEpoch.get(epoch) ?? first));
  const epochs = [...firstOfEpoch];
  const valid = new Map<number, Frame>();
  for (const frame of stored) {
    const isVoid = epochs.some(([epoch, first]) => epoch > frame.epoch && first <= frame.sequence);
    if (!isVoid) valid.set(frame.sequence, frame);
  }
  return valid;
}
