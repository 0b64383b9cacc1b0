/**
 * A table that this node owns. Each change is decided on the result of all earlier changes, durable or not, so that
 * many can be in flight. A change is acknowledged to its caller, and visible to readers, only once it is durable.
 */
import { ArchipelagoError, nextTurn } from '../../base/index.ts';
import type { BlockStore } from '../../blocker/index.ts';
import type { KeysChange } from '../core/types.ts';
import { findLog, OpenLog } from '../open-log.ts';
import type { OpenLogOptions, RecoveredLog } from '../open-log-types.ts';
import type { PageCache } from '../page-cache.ts';
import { type ByteString, toByteString, toBytes } from './core/byte-string.ts';
import { decodeCell, encodeCell, valueIn } from './core/cell.ts';
import { type KeyChange, MAX_KEY_BYTES } from './core/change.ts';
import { DAMAGE_HINT } from './core/page.ts';
import { RecordCodec } from './core/record-codec.ts';
import type { Decision, Scanned, ScanQuery, TableEntry, TableValue } from './core/types.ts';
import { DamagedRange, KeyTree, type LeafRange } from './key-tree.ts';
import { sortChanges, type TableState } from './salvaged-log.ts';
import { SIZES, TableContent, type TableSizes } from './table-content.ts';
import type { Table } from './types.ts';

/** Changes block once the journal since the last checkpoint exceeds this multiple of `checkpointAfterBytes`. */
const MAX_CHECKPOINTS_BEHIND = 4;
/** Keys that a scan examines before it yields to the event loop. */
const KEYS_PER_ITERATION = 512;

export interface OpenTableOptions extends OpenLogOptions {
  readonly blockStore: Pick<BlockStore, 'cipher' | 'readPage'>;
  readonly cache: PageCache;
  readonly sizes?: TableSizes;
  /** Whether the next checkpoint writes pages of version 2. */
  readonly saltsPages?: () => boolean;
}

export class OpenTable extends OpenLog<KeysChange> implements Table {
  protected readonly hasRegions = false;
  private readonly names: TableContent;
  private readonly codec: RecordCodec;
  /** Changes that are decided but not yet in the journal. */
  private readonly decided = new Map<ByteString, KeyChange>();
  /** Keys whose last change may not be durable, with the number of that change, in ascending order. */
  private readonly unsettled = new Map<ByteString, number>();
  private lastChange = 0;
  private lastDurable = 0;

  private constructor(options: OpenTableOptions, found: RecoveredLog) {
    const { blockStore, cache, sizes = SIZES } = options;
    const codec = new RecordCodec(blockStore, options.volume);
    const names = new TableContent(new KeyTree(blockStore, cache, found.header.root), codec, sizes, options.saltsPages);
    super(options, found, names);
    this.names = names;
    this.codec = codec;
  }

  /** Replays the header and journal that the takeover found. Fails with `corrupt` rather than guess. */
  static async open(options: OpenTableOptions): Promise<OpenTable> {
    const found = findTableLog(options);
    const table = new OpenTable(options, found);
    await table.begin(found);
    // A table never writes in place, so nothing has to be fenced against previous owners.
    await table.recordChange({ kind: 'naming', generation: table.naming, closeOthers: true });
    // Records that a dead owner left unsynced become visible to readers now, so they must be durable.
    await table.flush();
    return table;
  }

  async get(key: Uint8Array): Promise<TableEntry | null> {
    const name = toByteString(key);
    for (;;) {
      const { tree } = this.names;
      const changed = this.names.changed(name);
      const change = this.unsettled.get(name) ?? 0;
      const cell = changed === undefined ? await this.unlessSuperseded(tree, tree.find(name)) : changed;
      if (cell === undefined) continue;
      if (change > this.lastDurable) await this.durable(change);
      return cell === null ? null : entryOf(key, cell);
    }
  }

  scan(query: ScanQuery): Promise<Scanned> {
    return this.scanAs(query, (name, cell) => entryOf(toBytes(name), cell));
  }

  scanValues(query: ScanQuery): Promise<Scanned<TableValue>> {
    return this.scanAs(query, (name, cell) => [name, valueIn(cell)]);
  }

  // biome-ignore lint/complexity/noExcessiveCognitiveComplexity: this function is older than the limit.
  private async scanAs<Entry>(
    { from, to, limit, reverse = false, onDamage }: ScanQuery,
    convert: (name: ByteString, cell: ByteString) => Entry,
  ): Promise<Scanned<Entry>> {
    let [low, high] = [toByteString(from), toByteString(to)];
    const entries: Entry[] = [];
    let examined = 0;
    let change = 0;
    const isFull = () => entries.length >= limit || examined >= KEYS_PER_ITERATION;
    while (low < high && !isFull()) {
      const { tree } = this.names;
      let leaf: LeafRange | undefined;
      try {
        leaf = await this.unlessSuperseded(tree, reverse ? tree.leafBefore(high) : tree.leafOf(low));
      } catch (error) {
        if (onDamage === undefined || !(error instanceof DamagedRange)) throw error;
        leaf = error.range;
        onDamage(leaf.from > low ? toBytes(leaf.from) : toBytes(low), error);
        examined++;
      }
      if (leaf === undefined || tree !== this.names.tree) continue;
      let first = leaf.from;
      if (first < low) first = low;
      let end = leaf.to ?? high;
      if (end > high) end = high;
      change = Math.max(change, this.lastChangeIn(first, end));
      // The range that remains if this leaf is scanned to its end.
      if (reverse) high = first;
      else low = end;
      for (const [name, cell] of this.names.range(leaf, first, end, reverse ? 'descending' : 'ascending')) {
        if (isFull()) {
          if (reverse) high = `${name}\0`;
          else low = name;
          break;
        }
        examined++;
        try {
          if (cell !== null) entries.push(convert(name, cell));
        } catch (error) {
          if (onDamage === undefined || !(error instanceof ArchipelagoError)) throw error;
          onDamage(toBytes(name), error);
        }
      }
    }
    await this.durable(change);
    if (examined >= KEYS_PER_ITERATION) await nextTurn();
    return { entries, next: low < high ? toBytes(reverse ? high : low) : null };
  }

  async change<Result>(
    keys: readonly Uint8Array[],
    decide: (found: readonly (TableEntry | null)[]) => Decision<Result>,
  ): Promise<Result> {
    const names = keys.map(toByteString);
    while (this.names.recentBytes > MAX_CHECKPOINTS_BEHIND * this.names.checkpointAfterBytes) await this.checkpoint();
    for (;;) {
      const { tree } = this.names;
      const lookup = names.map((name) => (this.latest(name) === undefined ? tree.find(name) : undefined));
      const stored = await this.unlessSuperseded(tree, Promise.all(lookup));
      // A pending change may have failed meanwhile, in which case the tree must be read after all.
      const isKnown = (name: ByteString, place: number) =>
        this.latest(name) !== undefined || stored?.[place] !== undefined;
      if (tree !== this.names.tree || !names.every(isKnown)) continue;
      // There is no await from here until the change is recorded.
      const found = names.map((name, place) => {
        const latest = this.latest(name);
        const cell = latest === undefined ? (stored?.[place] ?? null) : latest;
        return cell === null ? null : entryOf(keys[place] as Uint8Array, cell);
      });
      // A rejection may also depend on a change that is not durable yet.
      const isSettled = names.every((name) => !this.decided.has(name) && !this.unsettled.has(name));
      const [decision, refusal] = outcomeOf(() => decide(found));
      const changes = decision === null ? [] : changesOf(decision);
      if (changes.length > 0 || !isSettled) await this.commit(changes);
      if (decision === null) throw refusal;
      return decision.result;
    }
  }

  /** Whether a checkpoint would write anything. */
  get hasChanges(): boolean {
    return this.names.recentBytes > 0;
  }

  /** The size of the journal since the last checkpoint started. */
  get recentBytes(): number {
    return this.names.recentBytes;
  }

  /** The pages of the last checkpoint. */
  get tree(): KeyTree {
    return this.names.tree;
  }

  /** Returns the table's state in memory, regardless of the log in the store. The table must be closed. */
  async state(): Promise<TableState> {
    return { root: this.names.tree.root, journal: await sortChanges(this.names.changes()) };
  }

  /** Resolves when all changes decided before the call are durable. */
  async settled(): Promise<void> {
    if (this.decided.size > 0 || this.unsettled.size > 0) await this.commit([]);
  }

  /** Records the changes, and resolves when they are durable. */
  private async commit(changes: readonly KeyChange[]): Promise<void> {
    // Later changes must not be decided on one that the encoder refuses.
    const record = this.codec.encode(changes);
    for (const change of changes) this.decided.set(change[0], change);
    const number = await new Promise<number>((resolve, reject) => {
      const recorded = (error: ArchipelagoError | null): void => {
        if (error === null) {
          resolve(this.recorded(changes));
          return;
        }
        // All changes decided after this one fail with it.
        this.decided.clear();
        reject(error);
      };
      this.record(record, { recorded });
    });
    await this.durable(number);
  }

  /** Returns the number of the change. */
  private recorded(changes: readonly KeyChange[]): number {
    const number = ++this.lastChange;
    for (const change of changes) {
      const [name] = change;
      if (this.decided.get(name) === change) this.decided.delete(name);
      this.unsettled.delete(name);
      this.unsettled.set(name, number);
    }
    return number;
  }

  private async durable(change: number): Promise<void> {
    while (this.lastDurable < change) {
      const last = this.lastChange;
      await this.flush();
      if (last <= this.lastDurable) continue;
      this.lastDurable = last;
      for (const [name, number] of this.unsettled) {
        if (number > last) break;
        this.unsettled.delete(name);
      }
    }
  }

  /** Returns the cell that a new change would see, or undefined if the tree must be read. */
  private latest(name: ByteString): ByteString | null | undefined {
    const decided = this.decided.get(name);
    return decided === undefined ? this.names.changed(name) : decided[1];
  }

  private lastChangeIn(from: ByteString, to: ByteString): number {
    let last = 0;
    for (const [name, number] of this.unsettled) if (name >= from && name < to) last = number;
    return last;
  }

  /**
   * Returns undefined if the read failed after the tree was replaced, because GC may have removed its pages. The caller
   * then retries.
   */
  private async unlessSuperseded<Result>(tree: KeyTree, lookup: Promise<Result>): Promise<Result | undefined> {
    try {
      return await lookup;
    } catch (error) {
      if (tree === this.names.tree) throw error;
      return undefined;
    }
  }
}

function findTableLog(options: OpenTableOptions): RecoveredLog {
  try {
    return findLog(options, true);
  } catch (error) {
    if (!(error instanceof ArchipelagoError && error.code === 'corrupt')) throw error;
    throw new ArchipelagoError('corrupt', `the object index is damaged: ${error.message}`, {
      cause: error,
      hint: DAMAGE_HINT,
    });
  }
}

function entryOf(key: Uint8Array, cell: ByteString): TableEntry {
  const { blocks, value } = decodeCell(cell);
  return { key, blocks, value };
}

function outcomeOf<Result>(decide: () => Decision<Result>): [Decision<Result>, null] | [null, unknown] {
  try {
    return [decide(), null];
  } catch (error) {
    return [null, error];
  }
}

function changesOf({ put, remove }: Decision<unknown>): KeyChange[] {
  // No entry has a longer key, and its length may not fit into a record.
  const removed = remove
    .filter((key) => key.byteLength <= MAX_KEY_BYTES)
    .map((key): KeyChange => [toByteString(key), null]);
  return [...removed, ...put.map((entry): KeyChange => [toByteString(entry.key), encodeCell(entry)])];
}
