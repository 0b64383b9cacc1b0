/**
 * Deduplication of forwarded changes. A node assigns a sequence number to each change that it forwards for a volume.
 * The change keeps that number until it is acknowledged, even if it is resent to another session or owner. For each
 * node, the owner tracks the completed numbers whose responses the node may not have received, and acknowledges those
 * without executing them again: meanwhile a client may have read the data and overwritten it. A handover transfers this
 * state.
 *
 * Reads and flushes have no sequence numbers. A client without a response cannot observe whether they ran once or
 * twice.
 */
import { assert, type LivenessEpoch } from '../../base/index.ts';
import type { VolumeIo } from '../device.ts';

/** The maximum distance between the oldest unacknowledged sequence number and the newest. */
export const SEQUENCE_WINDOW = 2048;
/** Beyond this number, a loop over a window would leave the safe integers, and never end. */
export const MAX_SEQUENCE = Number.MAX_SAFE_INTEGER - SEQUENCE_WINDOW;

/** The session counter of this process. Prefixed with the liveness epoch, a session number is never reused. */
let lastSession = 0;
const SESSIONS_PER_PROCESS = 2 ** 24;

export function nextSession(livenessEpoch: LivenessEpoch): number {
  return livenessEpoch * SESSIONS_PER_PROCESS + ++lastSession;
}

const UNKNOWN = 0;
const IN_FLIGHT = 1;
const COMPLETED = 2;

/** The sequence numbers that this process assigns to its changes of one volume. */
export class SentSequences {
  /** Identifies this process's use of the volume. The pair of node name and origin is never reused. */
  readonly origin: number;
  private next = 1;
  private oldestUnacknowledged = 1;
  private readonly acknowledged = new Uint8Array(SEQUENCE_WINDOW);

  constructor(origin: number) {
    this.origin = origin;
  }

  /** All lower sequence numbers are acknowledged. */
  get oldest(): number {
    return this.oldestUnacknowledged;
  }

  /** Whether the window allows another sequence number. If not, it may once a change is acknowledged. */
  get hasCapacity(): boolean {
    return this.next - this.oldestUnacknowledged < SEQUENCE_WINDOW;
  }

  /** Assigns a sequence number to a change, unless it has one from an earlier attempt. Requires `hasCapacity`. */
  number(io: VolumeIo): void {
    if (io.sequence !== 0) return;
    assert(this.hasCapacity, 'a sequence number is within the window');
    io.sequence = this.next++;
    this.acknowledged[io.sequence % SEQUENCE_WINDOW] = 0;
  }

  /** Releases the sequence number of a change that will never be resent. */
  retire(io: VolumeIo): void {
    const { sequence } = io;
    if (sequence === 0) return;
    io.sequence = 0;
    assert(sequence >= this.oldestUnacknowledged && sequence < this.next, 'a number is retired once');
    this.acknowledged[sequence % SEQUENCE_WINDOW] = 1;
    while (
      this.oldestUnacknowledged < this.next &&
      this.acknowledged[this.oldestUnacknowledged % SEQUENCE_WINDOW] === 1
    )
      this.oldestUnacknowledged++;
  }
}

/** The deduplication state of one ownership for the changes of one node. */
export class DedupWindow {
  readonly origin: number;
  private oldestUnconfirmed: number;
  private readonly states = new Uint8Array(SEQUENCE_WINDOW);

  constructor(origin: number, oldest = 1) {
    this.origin = origin;
    this.oldestUnconfirmed = oldest;
  }

  get oldest(): number {
    return this.oldestUnconfirmed;
  }

  /**
   * Records that the node has received the responses for all numbers below `oldest`. The frames of one session arrive
   * in order, and frames of other sessions are rejected.
   */
  confirm(oldest: number): void {
    if (oldest - this.oldestUnconfirmed >= SEQUENCE_WINDOW) this.states.fill(UNKNOWN);
    else
      for (let sequence = this.oldestUnconfirmed; sequence < oldest; sequence++)
        this.states[sequence % SEQUENCE_WINDOW] = UNKNOWN;
    if (oldest > this.oldestUnconfirmed) this.oldestUnconfirmed = oldest;
  }

  /** Marks an attempt as in flight. */
  begin(sequence: number): void {
    assert(
      this.covers(sequence) && this.states[sequence % SEQUENCE_WINDOW] === UNKNOWN,
      'an attempt starts only if no other is in flight or complete',
    );
    this.states[sequence % SEQUENCE_WINDOW] = IN_FLIGHT;
  }

  /** Marks the change as complete, before it is acknowledged to its node. */
  done(sequence: number): void {
    this.end(sequence, COMPLETED);
  }

  /** Allows a resend of a change that was not executed, failed, or has an unknown outcome. */
  forget(sequence: number): void {
    this.end(sequence, UNKNOWN);
  }

  private end(sequence: number, state: number): void {
    // The window has moved past a change that the node has abandoned.
    if (sequence >= this.oldestUnconfirmed) this.states[sequence % SEQUENCE_WINDOW] = state;
  }

  isDone(sequence: number): boolean {
    return this.covers(sequence) && this.states[sequence % SEQUENCE_WINDOW] === COMPLETED;
  }

  isInFlight(sequence: number): boolean {
    return this.covers(sequence) && this.states[sequence % SEQUENCE_WINDOW] === IN_FLIGHT;
  }

  /** Returns true if a change with this number can still be unacknowledged. */
  covers(sequence: number): boolean {
    return sequence >= this.oldestUnconfirmed && sequence < this.oldestUnconfirmed + SEQUENCE_WINDOW;
  }

  /** Returns the completed numbers whose responses the node may not have received. */
  doneSequences(): number[] {
    const done: number[] = [];
    for (let sequence = this.oldestUnconfirmed; sequence < this.oldestUnconfirmed + SEQUENCE_WINDOW; sequence++)
      if (this.isDone(sequence)) done.push(sequence);
    return done;
  }
}

/** The deduplication state for one node, as an owner sends it to its successor. */
export interface CompletedChanges {
  readonly node: string;
  readonly origin: number;
  /** The node has received every response below this number. */
  readonly oldest: number;
  /** The completed numbers from `oldest` on, in ascending order. */
  readonly sequences: readonly number[];
}

/** The deduplication state of one ownership for all nodes. */
export class DedupWindows {
  private readonly windows = new Map<string, DedupWindow>();

  constructor(handedOver: readonly CompletedChanges[] = []) {
    for (const { node, origin, oldest, sequences } of handedOver) {
      const window = new DedupWindow(origin, oldest);
      for (const sequence of sequences) window.done(sequence);
      this.windows.set(node, window);
    }
  }

  /** Returns the window of a node's current process, replacing the obsolete window of an earlier process. */
  of(node: string, origin: number): DedupWindow {
    let window = this.windows.get(node);
    if (window?.origin !== origin) {
      window = new DedupWindow(origin);
      this.windows.set(node, window);
    }
    return window;
  }

  isDone(node: string, origin: number, sequence: number): boolean {
    const window = this.windows.get(node);
    return window?.origin === origin && window.isDone(sequence);
  }

  /** Drops the window of a node that has received all responses. */
  forget(node: string): void {
    this.windows.delete(node);
  }

  /** Returns the state for the successor in a clean handover, after all admitted I/O has completed. */
  toHandOver(): CompletedChanges[] {
    const changes: CompletedChanges[] = [];
    for (const [node, window] of this.windows) {
      const sequences = window.doneSequences();
      if (sequences.length > 0) changes.push({ node, origin: window.origin, oldest: window.oldest, sequences });
    }
    return changes;
  }
}
