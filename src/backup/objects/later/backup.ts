/** Looks up names in a backup that is later than the restored one. Lookups in key order read each section once. */
import { ArchipelagoError } from '../../../base/index.ts';
import type { ObjectKey } from '../../../objects/index.ts';
import type { TargetContext } from '../../context.ts';
import { END_OF_KEYS } from '../parts.ts';
import { pathOf } from '../problems.ts';
import type { LaterObjects } from '../requests.ts';
import { type StoredRow, sortKeyOf } from '../rows.ts';
import { StoredObjects } from '../stored-objects.ts';

interface Cursor {
  readonly range: { from: string; readonly to: string };
  readonly rows: AsyncIterator<StoredRow>;
  next: IteratorResult<StoredRow>;
  /** The cause of the gap that extends up to the next row. */
  gap?: string | undefined;
}

export class LaterBackup {
  readonly accounts: ReadonlySet<string>;
  private readonly parts: readonly string[];
  private readonly acceptsLoss: boolean;
  private readonly context: TargetContext;
  private stored: StoredObjects | undefined;
  private cursor: Cursor | undefined;
  private endKey = END_OF_KEYS;
  private hasWarned = false;

  constructor({ parts, accounts }: LaterObjects, acceptsLoss: boolean, context: TargetContext) {
    this.parts = parts;
    this.accounts = new Set(accounts);
    this.acceptsLoss = acceptsLoss;
    this.context = context;
  }

  /**
   * Returns the rows of one account, bucket or object, without pieces, or null if the backup does not show its state.
   * Throws if they are damaged, unless the operator has accepted that. Calls must not overlap.
   */
  async rowsOf(key: ObjectKey): Promise<StoredRow[] | null> {
    if (this.stored === undefined) {
      // The warnings of a reader would appear to concern the restored backup.
      this.stored = await StoredObjects.open(this.parts, { ...this.context, onWarning: () => undefined });
      this.endKey = this.stored.dropUnreachedKeys();
    }
    const wanted = sortKeyOf(key);
    if (wanted >= this.endKey) return null;
    if (this.cursor === undefined || wanted <= this.cursor.range.from) this.cursor = await open(this.stored, wanted);
    const { cursor } = this;
    const found: StoredRow[] = [];
    cursor.range.from = wanted;
    for (; !cursor.next.done && sortKeyOf(cursor.next.value) <= wanted; cursor.next = await cursor.rows.next()) {
      const row = cursor.next.value;
      cursor.gap = row.kind === 'gap' && row.isRange ? row.problem : undefined;
      if (sortKeyOf(row) === wanted && row.kind !== 'piece') found.push(row);
    }
    // The data of an object has no bearing on its access.
    const lost = found.filter((row) => row.kind === 'gap').find((row) => row.isRange || key.name === '');
    const problem = cursor.gap ?? lost?.problem;
    return problem === undefined ? found : this.skip(key, problem);
  }

  private skip(key: ObjectKey, problem: string): null {
    const message = `cannot read which grants of ${pathOf(key)} a later backup shows as revoked: ${problem}`;
    const hint = 'repeat the restore with --i-accept-loss, and then review the grants that it lists';
    if (!this.acceptsLoss) throw new ArchipelagoError('corrupt', message, { hint });
    if (!this.hasWarned) this.context.onWarning?.(`${message}; this may concern further names`);
    this.hasWarned = true;
    return null;
  }
}

async function open(stored: StoredObjects, from: string): Promise<Cursor> {
  const range = { from, to: END_OF_KEYS };
  const rows = stored.rows([range]);
  return { range, rows, next: await rows.next() };
}
