/** Looks up names in a backup that is later than the restored one. Lookups in key order read each section once. */
import type { ObjectKey } from '../../../objects/index.ts';
import type { TargetContext } from '../../context.ts';
import { END_OF_KEYS } from '../parts.ts';
import { type StoredRow, sortKeyOf } from '../rows.ts';
import { StoredObjects } from '../stored-objects.ts';

interface Cursor {
  readonly range: { from: string; readonly to: string };
  readonly rows: AsyncIterator<StoredRow>;
  next: IteratorResult<StoredRow>;
}

export class LaterBackup {
  /** A lookup has met lost records. */
  hasGaps = false;
  private readonly parts: readonly string[];
  private readonly context: TargetContext;
  private stored: StoredObjects | undefined;
  private cursor: Cursor | undefined;

  constructor(parts: readonly string[], context: TargetContext) {
    this.parts = parts;
    this.context = context;
  }

  /** Returns the rows of one account, bucket or object, without pieces. Calls must not overlap. */
  async rowsOf(key: ObjectKey): Promise<StoredRow[]> {
    const wanted = sortKeyOf(key);
    if (this.cursor === undefined || wanted <= this.cursor.range.from) this.cursor = await this.open(wanted);
    const { cursor } = this;
    const found: StoredRow[] = [];
    cursor.range.from = wanted;
    for (; !cursor.next.done && sortKeyOf(cursor.next.value) <= wanted; cursor.next = await cursor.rows.next()) {
      const row = cursor.next.value;
      const isWanted = sortKeyOf(row) === wanted;
      if (row.kind === 'gap' && (isWanted || row.isRange)) this.hasGaps = true;
      if (isWanted && row.kind !== 'piece') found.push(row);
    }
    return found;
  }

  private async open(from: string): Promise<Cursor> {
    this.stored ??= await StoredObjects.open(this.parts, this.context);
    const range = { from, to: END_OF_KEYS };
    const rows = this.stored.rows([range]);
    return { range, rows, next: await rows.next() };
  }
}
