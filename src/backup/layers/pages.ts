/** Compares data in pages, the unit of copy-on-write (ADR 41). */

import { isZero } from '../../base/index.ts';
import { PAGE_BYTES } from './format.ts';

export const pageAt = (data: Uint8Array, start: number) => data.subarray(start, start + PAGE_BYTES);

const areEqual = (a: Uint8Array, b: Uint8Array) => Buffer.compare(a, b) === 0;

interface PageRun {
  readonly start: number;
  end: number;
  readonly isZero: boolean;
}

/** Returns the runs of pages in which `wanted` differs from `current`. Null stands for zeros. */
export function differingRuns(current: Uint8Array | null, wanted: Uint8Array): PageRun[] {
  const runs: PageRun[] = [];
  for (let start = 0; start < wanted.length; start += PAGE_BYTES) {
    const page = pageAt(wanted, start);
    const isHole = isZero(page);
    if (current === null ? isHole : areEqual(page, pageAt(current, start))) continue;
    const last = runs.at(-1);
    if (last?.end === start && last.isZero === isHole) last.end += page.length;
    else runs.push({ start, end: start + page.length, isZero: isHole });
  }
  return runs;
}

/**
 * Returns the base from which the variants need the fewest written pages. A page of `current` is replaced only if that
 * saves more than the one write that it costs. Zeros take no space, so they have no vote.
 */
export function commonPages(current: Uint8Array, variants: readonly Uint8Array[]): Uint8Array {
  const result = Buffer.from(current);
  for (let start = 0; start < current.length; start += PAGE_BYTES) {
    const own = pageAt(current, start);
    const pages = variants.map((data) => data.subarray(start, start + own.length)).filter((page) => !isZero(page));
    const votesFor = (page: Uint8Array) => pages.filter((other) => areEqual(page, other)).length;
    let best = votesFor(own) + 1;
    for (const [place, page] of pages.entries()) {
      if (best >= pages.length - place) break;
      const votes = votesFor(page);
      if (votes > best) result.set(page, start);
      best = Math.max(best, votes);
    }
  }
  return result;
}
