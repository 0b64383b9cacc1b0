/**
 * Frames for a member that takes no part yet. They wait as if they were still on their way, where frames may be late,
 * and where they may be lost: the newest are kept, and of those only what is small, such as votes and heartbeats. What
 * a leader appends it sends again.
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
