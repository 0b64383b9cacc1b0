/** Finds the pieces that earlier parts have stored. Only the sections of one key range are read at a time. */

import { BoundedMap, forEachBounded } from '../../base/index.ts';
import { ChunkReader } from '../chunks/reader.ts';
import { PARALLEL_REQUESTS, type TargetContext } from '../context.ts';
import type { Manifest } from '../manifest.ts';
import {
  includesKey,
  type KeyRange,
  overlaps,
  type Part,
  readIntactManifest,
  readParts,
  readSection,
  type Section,
} from './parts.ts';
import { isPacked, type Location, type RowOf, sortKeyOf } from './rows.ts';

/** They cover up to 400 GiB. Beyond that, a renamed or copied object may be read again, but is not sent again. */
const MAX_LARGE_PIECES = 100_000;
const MAX_BASES = 8;

export class PreviousParts {
  private readonly parts: readonly Part[];
  private readonly reader: ChunkReader;
  private readonly context: TargetContext;
  /** The pieces with chunks of their own, under any name. */
  private readonly large = new BoundedMap<string, Location>(MAX_LARGE_PIECES);
  private hasReadLarge = false;

  private constructor(parts: readonly Part[], reader: ChunkReader, context: TargetContext) {
    this.parts = parts;
    this.reader = reader;
    this.context = context;
  }

  static async open(ids: readonly string[], context: TargetContext): Promise<PreviousParts> {
    const reader = new ChunkReader(context);
    // Unchanged rows give the same chunk, so the new part would rely on the damaged file.
    reader.mustMarkDamage = true;
    return new PreviousParts(await readParts(ids, reader, context), reader, context);
  }

  /** Returns the locations of those pieces of `ids` that are in the range, and the manifests that have them. */
  async findInRange(ids: ReadonlySet<string>, range: KeyRange) {
    const locations = new Map<string, Location>();
    const bases: Manifest[] = [];
    for (const part of this.parts) {
      const sections = part.sections.filter((section) => overlaps(section, range));
      if (sections.length === 0) continue;
      const manifest = bases.length < MAX_BASES ? await readIntactManifest(this.context.target, part.id) : null;
      if (manifest !== null) bases.push(manifest);
      await this.forEachPiece(sections, (id, at, row) => {
        if (ids.has(id) && !locations.has(id) && includesKey(range, sortKeyOf(row))) locations.set(id, at);
      });
      if (locations.size === ids.size) break;
    }
    return { locations, bases };
  }

  /** Finds a large piece whose object was renamed or copied. Calls must not overlap. */
  async findLarge(id: string): Promise<Location | undefined> {
    if (!this.hasReadLarge) {
      const sections = this.parts.flatMap((part) => part.sections).filter(({ hasLargePieces }) => hasLargePieces);
      await this.forEachPiece(sections, (id, at) => this.remember(id, at));
      this.hasReadLarge = true;
    }
    return this.large.get(id);
  }

  remember(id: string, location: Location): void {
    if (!isPacked(location)) this.large.set(id, location);
  }

  private forEachPiece(sections: readonly Section[], visit: (id: string, at: Location, row: RowOf<'piece'>) => void) {
    return forEachBounded(sections, PARALLEL_REQUESTS, async (section) => {
      this.context.signal.throwIfAborted();
      const rows = await readSection(this.reader, section);
      // The pieces of a damaged section are read from the cluster again.
      if (typeof rows !== 'string')
        for (const row of rows) if (row.kind === 'piece' && row.at) visit(row.id!, row.at, row);
    });
  }
}
