/** Measures runs of adjacent requests across blocks. The store's handles each see only one block. */
import type { VolumeIo } from '../device.ts';

export class SequentialRun {
  private endBytes = -1;
  private lengthBytes = 0;

  /** Sets the `precedingBytes` of the request. */
  add(io: VolumeIo): void {
    io.precedingBytes = io.offset === this.endBytes ? this.lengthBytes : 0;
    this.lengthBytes = io.precedingBytes + io.length;
    this.endBytes = io.offset + io.length;
  }
}
