/** The messages with which a node copies the event history of another. */
import type { EventView } from '../api/events.ts';

/** The part (`floor`, `head`] of a history. */
export interface HistoryPage {
  readonly series: number;
  readonly floor: number;
  readonly head: number;
  readonly events: readonly EventView[];
}

export interface LostOwner {
  /** The volume's id, and the epoch of the lost ownership. */
  readonly id: number;
  readonly epoch: number;
  readonly node: string;
  readonly cause: 'expired' | 'restarted' | 'removed' | 'revoked' | 'failed';
}

export interface HistoryRequest {
  /** The log index of the newest event that is wanted. */
  readonly upTo: number;
  readonly withLostOwners: boolean;
  /** Omits the routine events. */
  readonly skipRoutine?: boolean;
}

export interface HistoryResponse {
  readonly page: HistoryPage;
  readonly lostOwners: readonly LostOwner[];
}
