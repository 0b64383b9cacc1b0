/**
 * Buffers incoming frames until a member is admitted. To Raft this looks like a network that delays or drops frames.
 * Only the newest frames are kept, and only small ones such as votes and heartbeats. The leader retransmits appends.
 */
const MAX_FRAMES = 64;
const MAX_FRAME_BYTES = 4096;

interface HeldFrame {
  readonly from: string;
  readonly frame: Uint8Array;
}

export class HeldFrames {
  private frames: HeldFrame[] = [];

  add(from: string, frame: Uint8Array): void {
    if (frame.byteLength > MAX_FRAME_BYTES) return;
    if (this.frames.length === MAX_FRAMES) this.frames.shift();
    this.frames.push({ from, frame: frame.slice() });
  }

  take(): readonly HeldFrame[] {
    const { frames } = this;
    this.frames = [];
    return frames;
  }
}
