/** A file of the simulated disk: its content in the page cache and its durable content, in 512-byte sectors. */
import type { Prng } from '../../../src/base/index.ts';

export const SECTOR = 512;

/**
 * The kernel's reporting of write-back errors: once to each descriptor that was open before the error, and to the first
 * one opened later.
 */
export class WriteBackErrors {
  private count = 0;
  private isReported = true;

  add(): void {
    this.count++;
    this.isReported = false;
  }

  /** Returns the cursor for a newly opened descriptor. */
  sample(): number {
    return this.isReported ? this.count : -1;
  }

  /** Returns the next cursor, which equals `since` if there is no new error. */
  tell(since: number): number {
    if (since !== this.count) this.isReported = true;
    return this.count;
  }
}

export class SimFile {
  private cached: Uint8Array = new Uint8Array(0);
  private durable: Uint8Array = new Uint8Array(0);
  length = 0;
  private durableLength = 0;
  /** Sectors whose content on the disk may be older, and the number of their last change. */
  private readonly dirty = new Map<number, number>();
  /** The number of each sector's last durable change. */
  private readonly settled = new Map<number, number>();
  private changes = 0;
  /** Dirty sectors that were truncated away and not written since, and so need no write-back. */
  private readonly cut = new Set<number>();
  /** Sectors whose write-back failed. They count as clean, and stay in the page cache until evicted. */
  private readonly lost = new Set<number>();
  errors = new WriteBackErrors();
  /** The number of open descriptors in live processes. */
  users = 0;
  /** True if the directory entry is durable. */
  linked = false;
  /** For the 'guard' fence: the epoch of the last owner that created or fenced the object. */
  epoch = 0;

  get isDirty(): boolean {
    return !this.linked || this.dirty.size > 0 || this.length !== this.durableLength;
  }

  get dirtySectors(): number {
    return this.dirty.size;
  }

  read(offset: number, into: Uint8Array): void {
    into.fill(0);
    if (offset < this.length) into.set(this.cached.subarray(offset, Math.min(this.length, offset + into.byteLength)));
  }

  bytes(): Uint8Array {
    return this.cached.slice(0, this.length);
  }

  write(offset: number, data: Uint8Array): void {
    this.grow(offset + data.byteLength);
    this.cached.set(data, offset);
    this.touch(offset, offset + data.byteLength);
    this.length = Math.max(this.length, offset + data.byteLength);
  }

  zero(offset: number, length: number): void {
    const end = Math.min(this.length, offset + length);
    if (offset >= end) return;
    this.cached.fill(0, offset, end);
    this.touch(offset, end);
  }

  truncate(length: number): void {
    if (length >= this.length) return;
    this.cached.fill(0, length, this.length);
    this.touch(length, this.length);
    for (let sector = Math.ceil(length / SECTOR); sector * SECTOR < this.length; sector++) this.cut.add(sector);
    this.length = length;
  }

  /** Starts a sync. Returns the function that completes it. */
  capture(): () => void {
    const { length } = this;
    const sectors = [...this.dirty].map(([sector, change]) => [sector, change, this.sector(sector)] as const);
    return () => {
      this.linked = true;
      for (const [sector, change, bytes] of sectors) this.settle(sector, change, bytes);
      this.durableLength = Math.max(length, Math.min(this.durableLength, this.length));
    };
  }

  /** Writes back a random subset, as the kernel may at any time. */
  writeBack(prng: Prng): void {
    for (const [sector, change] of [...this.dirty])
      if (prng.chance(0.5)) this.settle(sector, change, this.sector(sector));
    if (prng.chance(0.5)) this.durableLength = this.length;
  }

  /** Fails the write-back of all dirty sectors. Returns false if there were none. */
  failWriteBack(): boolean {
    const written = [...this.dirty.keys()].filter((sector) => !this.cut.has(sector));
    if (written.length === 0) return false;
    for (const sector of written) {
      this.dirty.delete(sector);
      this.lost.add(sector);
    }
    this.errors.add();
    return true;
  }

  /** Evicts the clean sectors and, if the file is not open, its error state. Returns true if the content changed. */
  forget(): boolean {
    if (this.users === 0 && this.dirty.size === 0) this.errors = new WriteBackErrors();
    if (this.lost.size === 0) return false;
    for (const sector of this.lost) {
      const end = Math.min((sector + 1) * SECTOR, this.cached.byteLength);
      if (end <= sector * SECTOR) continue;
      this.cached.fill(0, sector * SECTOR, end);
      this.cached.set(this.durable.subarray(sector * SECTOR, end), sector * SECTOR);
    }
    this.lost.clear();
    return true;
  }

  /** Applies a power failure. Returns false if the file is lost. */
  losePower(prng: Prng): boolean {
    if (!this.linked && prng.chance(0.5)) return false;
    const kept = prng.below(3) / 2;
    for (const [sector, change] of [...this.dirty])
      if (prng.chance(kept)) this.settle(sector, change, this.sector(sector));
    // Either a length that the file has had, or the end of a range that was written back.
    const [least, most] = [Math.min(this.length, this.durableLength), Math.max(this.length, this.durableLength)];
    const between = Math.ceil((least + prng.below(most - least + 1)) / SECTOR) * SECTOR;
    this.length = [this.durableLength, this.length, Math.min(between, most)][prng.below(3)] as number;
    this.cached = new Uint8Array(Math.max(this.length, this.durable.byteLength));
    this.cached.set(this.durable);
    this.cached.fill(0, this.length);
    this.durable = this.cached.slice();
    this.durableLength = this.length;
    this.dirty.clear();
    this.cut.clear();
    this.lost.clear();
    this.errors = new WriteBackErrors();
    this.linked = true;
    return true;
  }

  copy(): SimFile {
    const copy = new SimFile();
    copy.write(0, this.bytes());
    return copy;
  }

  private sector(sector: number): Uint8Array {
    return this.cached.slice(sector * SECTOR, (sector + 1) * SECTOR);
  }

  /** Makes a change durable, unless a later one already is. */
  private settle(sector: number, change: number, bytes: Uint8Array): void {
    if ((this.settled.get(sector) ?? 0) >= change) return;
    this.settled.set(sector, change);
    const end = (sector + 1) * SECTOR;
    if (this.durable.byteLength < end) {
      const larger = new Uint8Array(Math.max(end, 2 * this.durable.byteLength));
      larger.set(this.durable);
      this.durable = larger;
    }
    this.durable.fill(0, sector * SECTOR, end);
    this.durable.set(bytes, sector * SECTOR);
    this.durableLength = Math.max(this.durableLength, Math.min(end, this.length));
    if (this.dirty.get(sector) === change) this.dirty.delete(sector);
  }

  private touch(from: number, to: number): void {
    for (let sector = Math.floor(from / SECTOR); sector * SECTOR < to; sector++) {
      this.dirty.set(sector, ++this.changes);
      this.lost.delete(sector);
      this.cut.delete(sector);
    }
  }

  private grow(length: number): void {
    if (length <= this.cached.byteLength) return;
    const larger = new Uint8Array(Math.max(Math.ceil(length / SECTOR) * SECTOR, 2 * this.cached.byteLength));
    larger.set(this.cached);
    this.cached = larger;
  }
}
