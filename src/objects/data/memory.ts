/** How much all uploads of a process may hold at a time. Who wants more waits in line. */
import { assert, pageAlignedBytes } from '../../base/index.ts';

/** Buffers of the size that is asked for most are kept, or their garbage would cost as much as all else. */
const MAX_SPARE = 8;

export class Memory {
  private readonly limitBytes: number;
  private readonly usualBytes: number;
  private readonly spare: Uint8Array[] = [];
  private heldBytes = 0;
  private readonly line: { readonly bytes: number; readonly start: () => void }[] = [];

  constructor(limitBytes: number, usualBytes: number) {
    this.limitBytes = limitBytes;
    this.usualBytes = usualBytes;
  }

  get isWanted(): boolean {
    return this.line.length > 0;
  }

  /** What is in it is whatever was there before. */
  async take(bytes: number): Promise<Uint8Array> {
    assert(bytes <= this.limitBytes, 'there is memory for a block');
    if (this.line.length > 0 || this.heldBytes + bytes > this.limitBytes) await new Promise<void>((start) => this.line.push({ bytes, start }));
    else this.heldBytes += bytes;
    return bytes === this.usualBytes ? (this.spare.pop() ?? pageAlignedBytes(bytes)) : Buffer.allocUnsafeSlow(bytes);
  }

  /** Nobody uses it any more. */
  give(buffer: Uint8Array): void {
    if (buffer.byteLength === this.usualBytes && this.spare.length < MAX_SPARE) this.spare.push(buffer);
    this.heldBytes -= buffer.byteLength;
    for (let next = this.line[0]; next !== undefined && this.heldBytes + next.bytes <= this.limitBytes; next = this.line[0]) {
      this.heldBytes += next.bytes;
      this.line.shift();
      next.start();
    }
  }
}
