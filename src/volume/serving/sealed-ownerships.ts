/**
 * Bounds the takeovers that a seal causes. No takeover clears a damaged or unreadable seal, so a resent change would
 * otherwise release and acquire its volume forever.
 */

const MAX_IN_A_ROW = 3;
/** Beyond the maximum, an ownership lasts at least this long, because the next takeover may still clear the seal. */
const MIN_OWNED_MS = 30_000;

/** Counts this node's consecutive ownerships of a volume that have ended at a seal. */
export class SealedOwnerships {
  private inARow = 0;

  foundUnsealed(): void {
    this.inARow = 0;
  }

  /** Returns true, and counts the ownership, if it should end. */
  foundSealed(ownedMs: number): boolean {
    if (this.inARow >= MAX_IN_A_ROW && ownedMs < MIN_OWNED_MS) return false;
    this.inARow++;
    return true;
  }
}
