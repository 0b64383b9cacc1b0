/** Reusable buffers for I/O. New ones cost page faults and garbage collections. */

const MIN_SIZE_POWER = 12;

export class BufferPool {
  /** Free buffers, indexed by log2 of their capacity. */
  private readonly free: Uint8Array[][] = Array.from({ length: 33 }, () => []);
  private freeBytes = 0;
  /** A buffer that is never released is left to the garbage collector. */
  private readonly taken = new WeakSet<Uint8Array>();
  private readonly maxFreeBytes: number;
  private readonly allocate: (length: number) => Uint8Array;

  /** When the free buffers reach the limit they are all dropped, so the pool follows the sizes in use. */
  constructor(maxFreeBytes = 16 << 20, allocate: (length: number) => Uint8Array = Buffer.allocUnsafeSlow) {
    this.maxFreeBytes = maxFreeBytes;
    this.allocate = allocate;
  }

  /** Returns a buffer of exactly this length, with arbitrary content. */
  take(length: number): Uint8Array {
    const power = sizePower(length);
    let bytes = this.free[power]!.pop();
    if (bytes !== undefined) this.freeBytes -= 2 ** power;
    if (bytes?.byteLength !== length) bytes = new Uint8Array((bytes ?? this.allocate(2 ** power)).buffer, 0, length);
    this.taken.add(bytes);
    return bytes;
  }

  /** Takes back a buffer that has no more users. Ignores arrays that `take` did not return. */
  readonly release = (bytes: Uint8Array): void => {
    if (!this.taken.delete(bytes)) return;
    const power = sizePower(bytes.byteLength);
    if (2 ** power > this.maxFreeBytes) return;
    if (this.freeBytes + 2 ** power > this.maxFreeBytes) {
      for (const buffers of this.free) buffers.length = 0;
      this.freeBytes = 0;
    }
    this.free[power]!.push(bytes);
    this.freeBytes += 2 ** power;
  };
}

function sizePower(length: number): number {
  return length <= 2 ** MIN_SIZE_POWER ? MIN_SIZE_POWER : 32 - Math.clz32(length - 1);
}
