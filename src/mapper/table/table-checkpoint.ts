/**
 * Checkpoints changes into a table's tree: writes new pages for the leaves that they touch and for the ancestors of
 * those leaves. Keys arrive in any order, so a checkpoint may touch every leaf, most of them with one or two
 * changes. Pages are therefore produced lazily, and a leaf that neither splits nor merges is patched in its stored
 * form.
 */
import { hash, randomBytes } from 'node:crypto';
import { assert, crc32, type Generation, type PageRef } from '../../base/index.ts';
import type { CheckpointPage } from '../core/checkpoint.ts';
import type { LogCheckpoint, LogPage } from '../open-log-types.ts';
import type { BloomFilter } from './core/bloom-filter.ts';
import type { ByteString } from './core/byte-string.ts';
import { overlay } from './core/overlay.ts';
import { encodeRef, type Row, SALT_BYTES, TablePage, withSalt } from './core/page.ts';
import type { SortedMap } from './core/sorted-map.ts';
import type { KeyTree } from './key-tree.ts';
import { type Child, Packing, type PackingOptions, SMALL_PART } from './packing.ts';

/** An upper bound on the pages of one checkpoint. Their sequence numbers are reserved before the count is known. */
export const MAX_PAGES = 2 ** 24;

type NamedPage = ReturnType<PackingOptions['name']>;

export class TableCheckpoint implements LogCheckpoint {
  root: PageRef | null = null;
  readonly nextSequence: number;
  /** The leaves that the new tree lacks. */
  replaced: PageRef[] = [];
  private readonly tree: KeyTree;
  private readonly changes: SortedMap<ByteString | null>;
  private readonly generation: Generation;
  private readonly firstSequence: number;
  private sequence: number;
  /** The new inner pages with a single child, by sequence number. The store may not have them yet. */
  private readonly singles = new Map<number, TablePage>();
  private readonly packing: PackingOptions;
  /** The salts derive from it, because a repeated attempt must write the same bytes. */
  private readonly secret: string | null;

  /** `changes` must not be modified afterwards. */
  constructor(
    tree: KeyTree,
    changes: SortedMap<ByteString | null>,
    pageBytes: number,
    generation: Generation,
    firstSequence: number,
    saltsPages = false,
  ) {
    this.secret = saltsPages ? randomBytes(32).toString('hex') : null;
    this.packing = { pageBytes, name: (bytes, keyCount) => this.name(bytes, keyCount) };
    this.tree = tree;
    this.changes = changes;
    this.generation = generation;
    this.firstSequence = firstSequence;
    this.sequence = firstSequence;
    this.nextSequence = firstSequence + MAX_PAGES;
  }

  get pages(): AsyncIterable<CheckpointPage> {
    return this.write();
  }

  private async *write(): AsyncGenerator<CheckpointPage> {
    this.sequence = this.firstSequence;
    this.replaced = [];
    const { root } = this.tree;
    if (this.changes.size === 0) {
      this.root = root;
      return;
    }
    let level = root === null ? 0 : (await this.tree.page(root)).level;
    let children = yield* this.rewrite(root, level, '', null);
    while (children.length > 1) children = yield* this.pack(++level, children);
    this.root = await this.lowerRoot(children[0]?.ref ?? null);
  }

  /** Returns the root after removing top pages that have a single child. */
  private async lowerRoot(root: PageRef | null): Promise<PageRef | null> {
    for (let top = root; top !== null; ) {
      const isNew = top.generation === this.generation && top.sequence >= this.firstSequence;
      const page: TablePage | undefined = isNew ? this.singles.get(top.sequence) : await this.tree.page(top);
      if (page === undefined || page.level === 0 || page.count > 1) return top;
      top = page.child(0);
    }
    return null;
  }

  /** Returns the replacements for the page that covers the keys from `from` (inclusive) to `to` (exclusive). */
  private async *rewrite(
    ref: PageRef | null,
    level: number,
    from: ByteString,
    to: ByteString | null,
  ): AsyncGenerator<CheckpointPage, Child[]> {
    if (ref === null || level === 0) {
      const leaves = new Packing(this.packing, 0, from);
      yield* leaves.add(this.rows(ref && (await this.replace(ref)), from, to));
      return yield* leaves.end();
    }
    const page = await this.tree.page(ref);
    const children: Child[] = [];
    let leaves: Packing | null = null;
    for (let row = 0; row < page.count; row++) {
      const first = row === 0 ? from : page.key(row);
      const end = row + 1 < page.count ? page.key(row + 1) : to;
      const child = page.child(row);
      const isChanged = this.changes.hasIn(first, end);
      if (leaves !== null && !leaves.isSmall) {
        children.push(...(yield* leaves.end()));
        leaves = null;
      }
      if (!isChanged && leaves === null) children.push({ key: first, ref: child });
      else if (level > 1) children.push(...(yield* this.rewrite(child, level - 1, first, end)));
      else {
        const leaf = await this.replace(child);
        const patched = leaves === null ? this.patch(child, leaf, first, end) : null;
        if (patched === null) {
          leaves ??= new Packing(this.packing, 0, first);
          yield* leaves.add(this.rows(leaf, first, end));
        } else {
          children.push({ key: first, ref: patched.ref });
          yield patched.page;
        }
      }
    }
    if (leaves !== null) children.push(...(yield* leaves.end()));
    return yield* this.pack(level, children);
  }

  private replace(leaf: PageRef): Promise<TablePage> {
    this.replaced.push(leaf);
    return this.tree.pageOnce(leaf);
  }

  private patch(ref: PageRef, leaf: TablePage, from: ByteString, to: ByteString | null): NamedPage | null {
    const { pageBytes } = this.packing;
    const patched = leaf.patch(this.changes.range(from, to), pageBytes * SMALL_PART, pageBytes);
    return patched && this.name(patched.bytes, patched.count, this.tree.extendFilter(ref, patched.added));
  }

  private rows(page: TablePage | null, from: ByteString, to: ByteString | null): Iterable<Row> {
    return present(overlay(page?.rows(0, page.count) ?? [], this.changes.range(from, to), 'ascending'));
  }

  private *pack(level: number, children: readonly Child[]): Generator<CheckpointPage, Child[]> {
    if (children.length === 0) return [];
    const pages = new Packing(this.packing, level, (children[0] as Child).key);
    yield* pages.add(children.map(({ key, ref }) => ({ key, cell: encodeRef(ref), keyCount: ref.blocks })));
    return yield* pages.end();
  }

  private name(unsalted: Uint8Array, keyCount: number, filter: BloomFilter | null = null): NamedPage {
    assert(this.sequence < this.nextSequence, 'a checkpoint has reserved enough sequence numbers');
    const name = { generation: this.generation, sequence: this.sequence++ };
    const salt = this.secret && hash('sha256', `${this.secret} ${name.sequence}`, 'buffer').subarray(0, SALT_BYTES);
    const bytes = salt ? withSalt(unsalted, salt) : unsalted;
    const ref = { ...name, checksum: crc32(bytes), blocks: keyCount };
    const page = new TablePage(ref, bytes, 'encoder');
    if (page.level === 0) this.tree.cacheFilter(ref, filter ?? page.filter());
    else if (page.count === 1) this.singles.set(ref.sequence, page);
    // After the loss of a header, the last page of an interrupted checkpoint must not lack its children.
    const written: LogPage = { ...name, bytes, isBarrier: page.level > 0 };
    return { page: written, ref };
  }
}

function* present(changes: Iterable<readonly [ByteString, ByteString | null]>): Generator<Row> {
  for (const [key, cell] of changes) if (cell !== null) yield { key, cell };
}
