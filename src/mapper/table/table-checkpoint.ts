/**
 * Checkpoints changes into a table's tree: writes new pages for the leaves that they touch and for the ancestors of
 * those leaves. Keys arrive in any order, so a checkpoint may touch every leaf. Pages are therefore produced lazily,
 * each after the previous one was consumed.
 */
import { assert, crc32, type Generation, type PageRef } from '../../base/index.ts';
import type { CheckpointPage } from '../core/checkpoint.ts';
import type { LogCheckpoint } from '../open-log-types.ts';
import type { ByteString } from './core/byte-string.ts';
import { overlay } from './core/overlay.ts';
import { encodeRef, type Row, TablePage } from './core/page.ts';
import type { SortedMap } from './core/sorted-map.ts';
import type { KeyTree } from './key-tree.ts';
import { type Child, Packing, type PackingOptions } from './packing.ts';

/** An upper bound on the pages of one checkpoint. Their sequence numbers are reserved before the count is known. */
export const MAX_PAGES = 2 ** 24;

export class TableCheckpoint implements LogCheckpoint {
  root: PageRef | null = null;
  readonly nextSequence: number;
  private readonly tree: KeyTree;
  private readonly changes: SortedMap<ByteString | null>;
  private readonly generation: Generation;
  private readonly firstSequence: number;
  private sequence: number;
  private readonly packing: PackingOptions;

  /** `changes` must not be modified afterwards. */
  constructor(
    tree: KeyTree,
    changes: SortedMap<ByteString | null>,
    pageBytes: number,
    generation: Generation,
    firstSequence: number,
  ) {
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
      const page = await this.tree.page(top);
      if (page.level === 0 || page.count > 1) return top;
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
      yield* leaves.add(await this.rows(ref, from, to));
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
      if (leaves !== null && !isChanged && !leaves.isSmall) {
        children.push(...(yield* leaves.end()));
        leaves = null;
      }
      if (!isChanged && leaves === null) children.push({ key: first, ref: child });
      else if (level > 1) children.push(...(yield* this.rewrite(child, level - 1, first, end)));
      else {
        leaves ??= new Packing(this.packing, 0, first);
        yield* leaves.add(await this.rows(child, first, end));
      }
    }
    if (leaves !== null) children.push(...(yield* leaves.end()));
    return yield* this.pack(level, children);
  }

  private async rows(ref: PageRef | null, from: ByteString, to: ByteString | null): Promise<Iterable<Row>> {
    const page = ref === null ? null : await this.tree.page(ref);
    return present(overlay(page?.rows(0, page.count) ?? [], this.changes.range(from, to), 'ascending'));
  }

  private *pack(level: number, children: readonly Child[]): Generator<CheckpointPage, Child[]> {
    if (children.length === 0) return [];
    const pages = new Packing(this.packing, level, (children[0] as Child).key);
    yield* pages.add(children.map(({ key, ref }) => ({ key, cell: encodeRef(ref), keyCount: ref.blocks })));
    return yield* pages.end();
  }

  private name(bytes: Uint8Array, keyCount: number): { page: CheckpointPage; ref: PageRef } {
    assert(this.sequence < this.nextSequence, 'a checkpoint has reserved enough sequence numbers');
    const name = { generation: this.generation, sequence: this.sequence++ };
    const ref = { ...name, checksum: crc32(bytes), blocks: keyCount };
    this.tree.cacheFilter(ref, new TablePage(ref, bytes));
    return { page: { ...name, bytes }, ref };
  }
}

function* present(changes: Iterable<readonly [ByteString, ByteString | null]>): Generator<Row> {
  for (const [key, cell] of changes) if (cell !== null) yield { key, cell };
}
