/**
 * The byte model. Each write has a stamp, from which the bytes of its sectors derive. The model has the stamps that
 * each sector may have: one, or several while the outcome of a write or the instant of a snapshot is unknown.
 */
import { SECTOR_BYTES } from '../../../src/base/index.ts';

export interface Range {
  readonly offset: number;
  readonly length: number;
}

/** The stamp of a sector that is unwritten, zeroed or trimmed. */
export const ZEROS = 0;
const SECTOR_WORDS = SECTOR_BYTES / 4;

/** Even words have the stamp, and odd words their position, so that misplaced data differs too. */
export function stampedBytes({ offset, length }: Range, stamp: number): Uint8Array {
  const words = new Uint32Array(length / 4).fill(stamp);
  if (stamp !== ZEROS) for (let word = 1; word < words.length; word += 2) words[word] = offset / 4 + word;
  return new Uint8Array(words.buffer);
}

export class Content {
  private sectors: (readonly number[])[] = [];
  /** The copies of `during` whose work is in flight. */
  private readonly followers = new Set<Content>();

  constructor(sizeBytes: number) {
    this.resize(sizeBytes);
  }

  get sizeBytes(): number {
    return this.sectors.length * SECTOR_BYTES;
  }

  resize(sizeBytes: number): void {
    const before = this.sectors.length;
    this.sectors.length = sizeBytes / SECTOR_BYTES;
    this.sectors.fill([ZEROS], before);
  }

  copy(): Content {
    const copy = new Content(0);
    copy.sectors = [...this.sectors];
    return copy;
  }

  /** Returns the result of a read or snapshot, and what it may contain: the content at any instant while it ran. */
  async during<Result>(work: () => Promise<Result>): Promise<[Result, Content]> {
    const copy = this.copy();
    this.followers.add(copy);
    return [await work().finally(() => this.followers.delete(copy)), copy];
  }

  /** From now on, each sector of the range may have the stamp. Writes in flight must not overlap. */
  beginWrite(range: Range, stamp: number): void {
    const [first, end] = sectorsOf(range);
    for (const { sectors } of [this, ...this.followers])
      for (let sector = first; sector < end; sector++) sectors[sector] = [...sectors[sector]!, stamp];
  }

  acknowledgeWrite(range: Range, stamp: number): void {
    this.sectors.fill([stamp], ...sectorsOf(range));
  }

  /** Describes the first wrong sector of data that was read, or returns null. Later reads must return the same. */
  observe(offset: number, data: Uint8Array): string | null {
    const words = new Uint32Array(data.buffer, data.byteOffset, data.length / 4);
    const [first, end] = sectorsOf({ offset, length: data.length });
    for (let sector = first; sector < end; sector++) {
      const stamp = stampOf(words, (sector - first) * SECTOR_WORDS, sector);
      const allowed = this.sectors[sector]!;
      if (stamp === null || !allowed.includes(stamp))
        return `byte ${sector * SECTOR_BYTES} has ${describe(stamp)} instead of ${allowed.map(describe).join(' or ')}`;
      if (allowed.length > 1) this.sectors[sector] = [stamp];
    }
    return null;
  }

  /** Describes the first sector in which `older` with the extents applied cannot be this content, or returns null. */
  checkDiff(older: Content, extents: readonly (Range & { readonly zero: boolean })[]): string | null {
    for (const [sector, stamps] of this.sectors.entries()) {
      const byte = sector * SECTOR_BYTES;
      const extent = extents.find(({ offset, length }) => offset <= byte && byte < offset + length);
      if (extent?.zero && !stamps.includes(ZEROS)) return `byte ${byte} has data, but is listed as zeros`;
      if (!extent && !(older.sectors[sector] ?? [ZEROS]).some((stamp) => stamps.includes(stamp)))
        return `byte ${byte} has changed, but is not listed`;
    }
    return null;
  }
}

function sectorsOf({ offset, length }: Range): [first: number, end: number] {
  return [offset / SECTOR_BYTES, (offset + length) / SECTOR_BYTES];
}

/** Returns null if no write can have put these bytes into the sector. */
function stampOf(words: Uint32Array, start: number, sector: number): number | null {
  const stamp = words[start]!;
  for (let word = 1; word < SECTOR_WORDS; word += 2) {
    const position = stamp === ZEROS ? 0 : sector * SECTOR_WORDS + word;
    if (words[start + word - 1] !== stamp || words[start + word] !== position) return null;
  }
  return stamp;
}

function describe(stamp: number | null): string {
  if (stamp === null) return 'torn or misplaced data';
  return stamp === ZEROS ? 'zeros' : `write #${stamp}`;
}
