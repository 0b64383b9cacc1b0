/**
 * The shapes of RADOS operations that every kind of pool applies correctly.
 *
 * A page is an aligned 4 KiB of an object. A run is a range that consists of writes which adjoin or overlap.
 *
 * Invariant: an operation changes data in only one way (by writes, a replacement, a zeroing, a truncation or a
 * removal), and no two of its writes touch the same page.
 *
 * An erasure-coded pool of Ceph 20 with `allow_ec_optimizations` pads each write beyond the end of an object to whole
 * pages, over its neighbor. It also miscalculates a write that follows a truncation. An operator can set that flag
 * while nodes run, so the invariant holds on all pools.
 */
import { assert } from '../../base/index.ts';
import type { ObjectRange } from '../store.ts';
import { CUT, type Extents, REMOVE, WRITE, WRITE_FULL, ZERO } from './binding.ts';

const PAGE_BYTES = 4096;
const DATA_STEPS = CUT | WRITE | WRITE_FULL | ZERO | REMOVE;

interface Span {
  readonly start: number;
  readonly end: number;
}

const pageStart = (offset: number) => offset - (offset % PAGE_BYTES);
const sharePage = (a: Span, b: Span) => pageStart(a.start) < b.end && pageStart(b.start) < a.end;

/** The runs of one operation on an existing object. No two of them share a page. */
export class Runs {
  private runs: Span[] = [];

  /** Adds a write, unless it would leave a gap within a page: the bytes in that gap are unknown, and must stay. */
  tryAdd(offset: number, length: number): boolean {
    const write = { start: offset, end: offset + length };
    let { start, end } = write;
    let isAlone = true;
    for (const run of this.runs) {
      if (!sharePage(run, write)) continue;
      if (run.end < write.start || write.end < run.start) return false;
      start = Math.min(start, run.start);
      end = Math.max(end, run.end);
      isAlone = false;
    }
    if (!isAlone) this.runs = this.runs.filter((run) => !sharePage(run, write));
    this.runs.push({ start, end });
    return true;
  }
}

/**
 * Returns the extents of one operation, in ascending order. Writes that share a page become one extent, in which a
 * later write replaces an earlier one and gaps are zeros. The object must therefore be new, or `Runs` must have
 * accepted the writes. None may be empty.
 */
export function extentsOfWrites(writes: readonly ObjectRange[]): Extents {
  const sorted = writes.toSorted((a, b) => a.offset - b.offset);
  const extents: (number | Uint8Array)[] = [];
  for (let first = 0, next = 1; first < sorted.length; first = next++) {
    const { offset, bytes } = sorted[first]!;
    let end = offset + bytes.byteLength;
    for (; next < sorted.length && pageStart(sorted[next]!.offset) < end; next++)
      end = Math.max(end, sorted[next]!.offset + sorted[next]!.bytes.byteLength);
    extents.push(offset, next === first + 1 ? bytes : overlay(writes, { start: offset, end }));
  }
  return extents;
}

function overlay(writes: readonly ObjectRange[], { start, end }: Span): Uint8Array {
  const merged = new Uint8Array(end - start);
  for (const { offset, bytes } of writes) if (offset >= start && offset < end) merged.set(bytes, offset - start);
  return merged;
}

/** Asserts the invariant for a mutation that is about to be sent. */
export function assertShape(steps: number, extents: Extents | null): void {
  const dataSteps = steps & DATA_STEPS;
  assert((dataSteps & (dataSteps - 1)) === 0, 'an operation changes data in only one way');
  if (extents === null) return;
  for (let at = 0, end = 0; at < extents.length; at += 2) {
    const offset = extents[at] as number;
    assert(pageStart(offset) >= end, 'the writes of an operation ascend, and share no page');
    end = offset + (extents[at + 1] as Uint8Array).byteLength;
  }
}
