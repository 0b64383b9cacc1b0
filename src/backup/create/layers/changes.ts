/** The ranges in which a snapshot may differ from its base, by region. */
import { PAGE_BYTES, pagesOf, regionBytes, regionChunks, regionOf, regionPages } from '../../layers/format.ts';
import { chunkLength, type Geometry } from '../../table.ts';
import type { Extent } from '../extents.ts';

export class RegionCandidates {
  /** The chunks to read whole, without a comparison. */
  readonly forced = new Set<number>();
  /** The chunks that are holes now. */
  readonly dropped = new Set<number>();
  /** The other chunks with a change. */
  readonly touched = new Set<number>();
  /** A bit for each page of those. */
  private pages: Uint8Array | null = null;
  private readonly geometry: Geometry;

  constructor(geometry: Geometry) {
    this.geometry = geometry;
  }

  /** `start` and `end` are offsets in the disk, within one chunk. */
  addPages(index: number, start: number, end: number): void {
    const regionStart = regionOf(this.geometry, index) * regionBytes(this.geometry);
    this.pages ??= new Uint8Array(regionPages(this.geometry) / 8);
    this.touched.add(index);
    for (let page = Math.floor((start - regionStart) / PAGE_BYTES); page * PAGE_BYTES < end - regionStart; page++)
      this.pages[page >> 3]! |= 1 << (page & 7);
  }

  /** Returns the changed pages of a chunk, counted from the start of the region. */
  pagesIn(index: number): number[] {
    const { first, end } = pagesOf(this.geometry, index);
    const pages: number[] = [];
    for (let page = first; page < end; page++) if ((this.pages?.[page >> 3] ?? 0) & (1 << (page & 7))) pages.push(page);
    return pages;
  }

  /** Makes the backup read the region as if it had no base. */
  forceAll(region: number): void {
    const first = region * regionChunks(this.geometry);
    for (let index = first; index < first + regionChunks(this.geometry); index++)
      if (chunkLength(this.geometry, index) > 0) this.forced.add(index);
  }
}

export class Candidates {
  readonly regions = new Map<number, RegionCandidates>();
  /** An estimate of what the backup will read. */
  bytes = 0;
  private readonly geometry: Geometry;

  constructor(geometry: Geometry) {
    this.geometry = geometry;
  }

  at(region: number): RegionCandidates {
    if (!this.regions.has(region)) this.regions.set(region, new RegionCandidates(this.geometry));
    return this.regions.get(region)!;
  }

  add({ offset, length, kind }: Extent): void {
    const { geometry } = this;
    for (let index = Math.floor(offset / geometry.chunkSize); index * geometry.chunkSize < offset + length; index++) {
      const region = this.at(regionOf(geometry, index));
      const chunkBytes = chunkLength(geometry, index);
      const start = Math.max(offset, index * geometry.chunkSize);
      const end = Math.min(offset + length, index * geometry.chunkSize + chunkBytes);
      if (kind === 'forced') {
        if (!region.forced.has(index)) this.bytes += chunkBytes;
        region.forced.add(index);
      } else if (kind === 'zero' && end - start === chunkBytes) region.dropped.add(index);
      else {
        this.bytes += end - start;
        region.addPages(index, start, end);
      }
    }
  }
}
