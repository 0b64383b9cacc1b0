/** Reads scattered pages of a snapshot, and finds those that differ from its base. */
import { forEachBounded, isZero } from '../../../base/index.ts';
import { PARALLEL_REQUESTS } from '../../context.ts';
import { DATA, PAGE_BYTES, UNCHANGED, ZERO } from '../../layers/format.ts';
import { pageAt } from '../../layers/pages.ts';

/** Reading this many unwanted pages costs about as much as another request. */
const MAX_GAP_PAGES = 4;
const MAX_SPAN_PAGES = 256;
const PROBES = 4;

export type ReadDisk = (offsetBytes: number, lengthBytes: number) => Promise<Uint8Array>;

export class SnapshotPages {
  private readonly sizeBytes: number;
  private readonly read: ReadDisk;
  /** Resolves to null if the base is unreadable there. */
  private readonly readBase: (...range: Parameters<ReadDisk>) => Promise<Uint8Array | null>;

  constructor(sizeBytes: number, read: ReadDisk, readBase: SnapshotPages['readBase']) {
    this.sizeBytes = sizeBytes;
    this.read = read;
    this.readBase = readBase;
  }

  /** Returns these pages of the disk, one after the other. They must ascend. A short last page is padded with zeros. */
  async gather(pages: readonly number[]): Promise<Buffer> {
    const data = Buffer.alloc(pages.length * PAGE_BYTES);
    await this.forEachSpan(pages, async (offset, length, places) => {
      const span = await this.read(offset, length);
      for (const place of places) data.set(pageAt(span, pages[place]! * PAGE_BYTES - offset), place * PAGE_BYTES);
    });
    return data;
  }

  /**
   * Returns the kind of each of these pages. The map also reports the pages that a merge has moved, and a guest may
   * write equal data. A page of zeros always counts as changed, because a base that has lost data may read as zeros.
   */
  async compare(pages: readonly number[]): Promise<Uint8Array> {
    const kinds = new Uint8Array(pages.length);
    await this.forEachSpan(pages, async (offset, length, places) => {
      const [span, old] = await Promise.all([this.read(offset, length), this.readBase(offset, length)]);
      for (const place of places) {
        const start = pages[place]! * PAGE_BYTES - offset;
        const page = pageAt(span, start);
        if (isZero(page)) kinds[place] = ZERO;
        else kinds[place] = old !== null && Buffer.compare(page, pageAt(old, start)) === 0 ? UNCHANGED : DATA;
      }
    });
    return kinds;
  }

  /** Returns true if a sample of these pages has new data throughout, which saves comparing a rewritten chunk. */
  async seemRewritten(pages: readonly number[]): Promise<boolean> {
    const sample = new Set(
      Array.from({ length: PROBES }, (_, at) => pages[Math.floor(((at + 0.5) * pages.length) / PROBES)]!),
    );
    return (await this.compare([...sample])).every((kind) => kind === DATA);
  }

  private forEachSpan(
    pages: readonly number[],
    work: (offset: number, length: number, places: number[]) => Promise<void>,
  ) {
    const spans: number[][] = [];
    for (const [place, page] of pages.entries()) {
      const last = spans.at(-1);
      const fits = last && page - pages[place - 1]! <= MAX_GAP_PAGES + 1 && page - pages[last[0]!]! < MAX_SPAN_PAGES;
      if (fits) last.push(place);
      else spans.push([place]);
    }
    return forEachBounded(spans, Math.min(spans.length, PARALLEL_REQUESTS), (places) => {
      const offset = pages[places[0]!]! * PAGE_BYTES;
      return work(offset, Math.min((pages[places.at(-1)!]! + 1) * PAGE_BYTES, this.sizeBytes) - offset, places);
    });
  }
}
