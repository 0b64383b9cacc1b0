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
  let start = 1;
  let knownEnd = recordedEnd;
  const firstOfEpoch = new Map<number, number>();
  for (const frame of stored) {
    start = Math.max(start, frame.start);
    knownEnd = Math.max(knownEnd, frame.confirmed);
    firstOfEpoch.set(frame.epoch, frame.first);
  }
  const epochs = [...firstOfEpoch];
  const valid = new Map<number, Frame>();
  for (const frame of stored) {
    const isVoid = epochs.some(([epoch, first]) => epoch > frame.epoch && first <= frame.sequence);
    if (!isVoid) valid.set(frame.sequence, frame);
  }
  const frames: Frame[] = [];
  for (let frame = valid.get(start); frame !== undefined; frame = valid.get(frame.sequence + 1)) frames.push(frame);
  const end = start + frames.length;
  if (end < knownEnd) throw damagedLog(logId, `frame ${end} is missing, although the log has reached ${knownEnd - 1}`);
  return { start, frames, end };
}
