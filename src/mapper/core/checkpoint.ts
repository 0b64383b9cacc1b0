/**
 * Encodes the changed part of a map's tree as new immutable pages, bottom up. The cost is proportional to the number of
 * dirty pages, not to the size of the map.
 */
import { assert, crc32, type Generation, type PageRef } from '../../base/index.ts';
import type { CachedPage } from './loaded-pages.ts';
import { encodeInner, encodeLeaf, type Inner } from './page.ts';

export interface CheckpointPage {
  readonly generation: Generation;
  readonly sequence: number;
  readonly bytes: Uint8Array;
}

/** The output of one checkpoint. */
export interface Checkpoint {
  /** Children before their parents. */
  readonly pages: readonly CheckpointPage[];
  /** The new root; null if the map is empty. */
  readonly root: PageRef | null;
  /** The first sequence number of the next checkpoint in the same generation. */
  readonly nextSequence: number;
}

interface CheckpointedTree {
  readonly checkpoint: Checkpoint;
  /** The loaded root, or null. */
  readonly root: CachedPage | null;
  /** The pages in memory that `checkpoint.pages` are copies of. */
  readonly written: CachedPage[];
}

interface CheckpointState {
  readonly generation: Generation;
  nextSequence: number;
  readonly pages: CheckpointPage[];
  readonly written: CachedPage[];
  /** Stops accounting for a page and its descendants. */
  readonly drop: (page: CachedPage) => void;
}

/** `root` is the loaded root. If it is null, `rootRef` refers to the unloaded root. */
export function checkpointTree(
  root: CachedPage | null,
  rootRef: PageRef | null,
  generation: Generation,
  firstSequence: number,
  drop: (page: CachedPage) => void,
): CheckpointedTree {
  const checkpointing: CheckpointState = { generation, nextSequence: firstSequence, pages: [], written: [], drop };
  let top = root;
  let topRef = root === null ? rootRef : root.ref;
  if (top?.dirty) {
    const lowered = lowerRoot(top, drop);
    top = lowered.root;
    topRef = lowered.ref;
    if (top?.dirty) topRef = checkpointPage(top, checkpointing);
    if (topRef === null) top = null;
  }
  const checkpoint = { pages: checkpointing.pages, root: topRef, nextSequence: checkpointing.nextSequence };
  return { checkpoint, root: top, written: checkpointing.written };
}

/** Removes roots that have only a first child, which a shrink leaves behind. Each adds a page to every path. */
function lowerRoot(
  root: CachedPage,
  drop: (page: CachedPage) => void,
): { root: CachedPage | null; ref: PageRef | null } {
  let top = root;
  while (top.inner !== null && top.level > 0 && top.blocks > 0 && onlyFirstChild(top)) {
    const child: CachedPage | null = top.loaded[0] ?? null;
    const ref = top.inner.children[0] ?? null;
    top.loaded[0] = null;
    top.loadedCount = 0;
    drop(top);
    if (child === null) return { root: null, ref };
    child.parent = null;
    top = child;
  }
  return { root: top, ref: top.ref };
}

function onlyFirstChild(page: CachedPage): boolean {
  const inner = page.inner as Inner;
  for (let slot = 1; slot < inner.children.length; slot++) {
    if (inner.children[slot] !== null || (page.loaded[slot]?.blocks ?? 0) > 0) return false;
  }
  return true;
}

/** Encodes a dirty page and its dirty descendants. Returns its new reference, or null if the page is now empty. */
function checkpointPage(page: CachedPage, checkpointing: CheckpointState): PageRef | null {
  assert(page.dirty, 'only dirty pages are checkpointed');
  if (page.blocks === 0) {
    checkpointing.drop(page);
    return null;
  }
  const bytes = page.leaf !== null ? encodeLeaf(page.leaf) : encodeInner(checkpointChildren(page, checkpointing));
  const ref: PageRef = {
    generation: checkpointing.generation,
    sequence: checkpointing.nextSequence,
    checksum: crc32(bytes),
    blocks: page.blocks,
  };
  checkpointing.nextSequence++;
  checkpointing.pages.push({ generation: ref.generation, sequence: ref.sequence, bytes });
  checkpointing.written.push(page);
  page.ref = ref;
  return ref;
}

function checkpointChildren(page: CachedPage, checkpointing: CheckpointState): Inner {
  const inner = page.inner as Inner;
  let blocks = 0;
  for (let slot = 0; slot < inner.children.length; slot++) {
    const child = page.loaded[slot] as CachedPage | null;
    if (child?.dirty) {
      const ref = checkpointPage(child, checkpointing);
      inner.children[slot] = ref;
      if (ref === null) {
        page.loaded[slot] = null;
        page.loadedCount--;
      }
    }
    blocks += inner.children[slot]?.blocks ?? 0;
  }
  assert(blocks === page.blocks, `the entry count of a page matches its children: ${page.blocks}, not ${blocks}`);
  return inner;
}
