/**
 * Estimates which 4 KiB pages of one object are in the page cache: all that this process has read or written. The
 * kernel may have evicted them since. Slow synchronous reads reveal that, and the object's estimate is then cleared.
 */
const PAGE_SHIFT = 12;
const NOTHING = new Uint32Array(0);

export const PAGE_MASK = (1 << PAGE_SHIFT) - 1;

export class Residency {
  /** A bitmap with one bit per page. It grows with the object. */
  private words: Uint32Array = NOTHING;

  covers(offset: number, length: number): boolean {
    const last = (offset + length - 1) >>> PAGE_SHIFT;
    if (last >>> 5 >= this.words.length) return false;
    for (let page = offset >>> PAGE_SHIFT; page <= last; page++) {
      if (((this.words[page >>> 5] as number) & (1 << (page & 31))) === 0) return false;
    }
    return true;
  }

  mark(offset: number, length: number): void {
    if (length === 0) return;
    const last = (offset + length - 1) >>> PAGE_SHIFT;
    if (last >>> 5 >= this.words.length) this.grow((last >>> 5) + 1);
    for (let page = offset >>> PAGE_SHIFT; page <= last; page++) {
      this.words[page >>> 5] = (this.words[page >>> 5] as number) | (1 << (page & 31));
    }
  }

  /** A write beyond the end of the file leaves a hole before it. Reading a hole needs no disk access either. */
  markHole(from: number, to: number): void {
    const start = Math.ceil(from / (PAGE_MASK + 1)) * (PAGE_MASK + 1);
    if (to > start) this.mark(start, to - start);
  }

  clear(): void {
    this.words = NOTHING;
  }

  private grow(words: number): void {
    const larger = new Uint32Array(Math.max(words, 2 * this.words.length));
    larger.set(this.words);
    this.words = larger;
  }
}
