/**
 * Decides when a connection closes for being idle, without losing a frame:
 *
 *     one end → the other   CLOSE   the number of frames that it has received
 *     the other end         closes the connection, or responds with STAY
 *
 * The sender of CLOSE sends nothing more until it receives STAY or any counted frame. The receiver closes only if it
 * has sent exactly that number of frames, so none is in flight in either direction. Messages, requests and responses
 * count.
 */

/** The counts wrap, and stay small integers. */
const COUNT_MASK = 0x3fff_ffff;

export class IdleClose {
  /** True while the peer may close the connection, so that nothing may be sent. */
  closing = false;
  receivedFrames = 0;
  private sentFrames = 0;
  /** True from CLOSE until STAY. A second CLOSE must wait, or the first STAY would be taken for its response. */
  private awaitsStay = false;
  private wasActive = false;
  private idleMs = 0;

  sent(): void {
    this.sentFrames = (this.sentFrames + 1) & COUNT_MASK;
    this.wasActive = true;
  }

  /** A frame that crosses our CLOSE makes the peer's count differ, so the peer will not close. */
  received(): void {
    this.receivedFrames = (this.receivedFrames + 1) & COUNT_MASK;
    this.wasActive = true;
    this.closing = false;
  }

  /** Returns true if CLOSE must be sent now. `isUnused` means that this end does not need the connection. */
  tick(elapsedMs: number, isUnused: boolean, limitMs: number): boolean {
    this.idleMs = isUnused && !this.wasActive && !this.awaitsStay ? this.idleMs + elapsedMs : 0;
    this.wasActive = false;
    if (this.idleMs < limitMs) return false;
    this.closing = true;
    this.awaitsStay = true;
    return true;
  }

  /** Returns true if the sender of a CLOSE with this count has received every frame. */
  isComplete(peerReceivedFrames: number): boolean {
    return peerReceivedFrames === this.sentFrames;
  }

  stay(): void {
    this.closing = false;
    this.awaitsStay = false;
  }
}
