/**
 * Lengths of the journal segments between the last checkpoint and the current segment. There is one for each owner, and
 * more after failed appends.
 */
import type { JournalSegment } from '../blocker/index.ts';

const SMALL_COUNT = 16;

export class OlderSegments {
  private readonly segments: { readonly number: number; readonly bytes: number }[] = [];
  private readonly smallBytes: number;

  /** `found` holds the segments that a takeover found, in ascending order. Those below `first` are obsolete. */
  constructor(found: readonly JournalSegment[], first: number, smallBytes: number) {
    this.smallBytes = smallBytes;
    for (const { number, bytes } of found) if (number >= first) this.add(number, bytes.byteLength);
  }

  /** Segments must be added in ascending order. */
  add(number: number, bytes: number): void {
    this.segments.push({ number, bytes });
  }

  /** Drops the segments below `first`, which the stored header no longer needs. */
  forget(first: number): void {
    while ((this.segments[0]?.number ?? first) < first) this.segments.shift();
  }

  /** Returns true if the journal is small, given the length of the current segment. */
  isSmallWith(bytes: number): boolean {
    return (
      this.segments.length <= SMALL_COUNT &&
      this.segments.reduce((sum, segment) => sum + segment.bytes, bytes) <= this.smallBytes
    );
  }
}
