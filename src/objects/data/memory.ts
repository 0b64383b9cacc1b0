/**
 * The memory that all uploads of a process may hold at a time. One account can use the whole limit. So that its slow
 * uploads cannot block other accounts, those may exceed the limit by a little, and returned memory goes to the waiting
 * account that holds the least.
 */
import { assert, pageAlignedBytes } from '../../base/index.ts';

/**
 * Buffers of the usual size are reused, because collecting them as garbage would cost as much as the rest of an upload.
 */
const MAX_SPARE = 8;
/**
 * The number of usual buffers in shared memory, enough for the ten parts that the AWS CLI sends at a time. They are
 * kept for ever, because no thread's garbage collector counts their size.
 */
const MAX_SHARED = 24;
/**
 * An account that holds less than one usual buffer may take another, while all accounts together hold up to this
 * multiple of the limit.
 */
const OVERCOMMIT = 2;
/** Up to this total per account, requests never wait for other accounts. The connection limit bounds their sum. */
const GUARANTEED_BYTES = 64 << 10;

interface Share {
  heldBytes: number;
  readonly queue: { readonly bytes: number; readonly start: () => void }[];
}

export class UploadMemory {
  private readonly limitBytes: number;
  private readonly usualBytes: number;
  private readonly spare: Uint8Array[] = [];
  private readonly spareShared: Uint8Array[] = [];
  /** The number of shared buffers that may still be allocated. */
  private sharedLeft: number;
  private heldBytes = 0;
  /** By account, for those that hold memory or wait for it. */
  private readonly shares = new Map<string, Share>();
  private readonly waiting = new Set<Share>();

  /** With `isShared`, other threads can read most buffers of the usual size. */
  constructor(limitBytes: number, usualBytes: number, isShared = false) {
    this.sharedLeft = isShared ? MAX_SHARED : 0;
    this.limitBytes = limitBytes;
    this.usualBytes = usualBytes;
  }

  get hasWaiters(): boolean {
    return this.waiting.size > 0;
  }

  /** True while an upload may hold more than it needs, and leave enough shared buffers for others. */
  get isPlentiful(): boolean {
    return 2 * this.heldBytes <= Math.min(this.limitBytes, MAX_SHARED * this.usualBytes);
  }

  /** The buffer is not cleared. The requests of one account are granted in order. */
  async take(bytes: number, account = ''): Promise<Uint8Array> {
    assert(bytes <= this.limitBytes, 'there is memory for a block');
    const share = this.shares.get(account) ?? { heldBytes: 0, queue: [] };
    this.shares.set(account, share);
    if (share.queue.length === 0 && this.canGrant(share, bytes)) {
      this.charge(share, bytes);
    } else {
      this.waiting.add(share);
      await new Promise<void>((start) => share.queue.push({ bytes, start }));
    }
    return bytes === this.usualBytes ? this.takeUsual() : Buffer.allocUnsafe(bytes);
  }

  private takeUsual(): Uint8Array {
    if (this.spareShared.length === 0 && this.sharedLeft > 0) {
      this.sharedLeft--;
      return pageAlignedBytes(this.usualBytes, SharedArrayBuffer);
    }
    return this.spareShared.pop() ?? this.spare.pop() ?? pageAlignedBytes(this.usualBytes);
  }

  /** The caller must not use the buffer afterwards. */
  give(buffer: Uint8Array, account = ''): void {
    const share = this.shares.get(account);
    assert(share !== undefined, 'memory is returned by the account that took it');
    if (buffer.buffer instanceof SharedArrayBuffer) this.spareShared.push(buffer);
    else if (buffer.byteLength === this.usualBytes && this.spare.length < MAX_SPARE) this.spare.push(buffer);
    this.charge(share, -buffer.byteLength);
    if (share.heldBytes === 0 && share.queue.length === 0) this.shares.delete(account);
    for (let next = this.nextToGrant(); next !== null; next = this.nextToGrant()) {
      const { bytes, start } = next.queue.shift()!;
      if (next.queue.length === 0) this.waiting.delete(next);
      this.charge(next, bytes);
      start();
    }
  }

  private nextToGrant(): Share | null {
    let least: Share | null = null;
    for (const share of this.waiting) {
      if ((least === null || share.heldBytes < least.heldBytes) && this.canGrant(share, share.queue[0]!.bytes))
        least = share;
    }
    return least;
  }

  private canGrant(share: Share, bytes: number): boolean {
    const total = this.heldBytes + bytes;
    if (total <= this.limitBytes) return true;
    if (share.heldBytes === this.heldBytes) return false;
    return (
      share.heldBytes + bytes <= GUARANTEED_BYTES ||
      (share.heldBytes < this.usualBytes && total <= OVERCOMMIT * this.limitBytes)
    );
  }

  private charge(share: Share, bytes: number): void {
    share.heldBytes += bytes;
    this.heldBytes += bytes;
  }
}
