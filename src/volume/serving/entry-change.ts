/**
 * Block changes that modify the map entry: the first write to an empty block, writes to a block shared with a snapshot,
 * and zeroing a whole block. The block is held exclusively meanwhile. The order is always: write the data to the store,
 * append the journal record, acknowledge. A crash of this process therefore loses no acknowledged write, and an
 * unacknowledged one leaves a block object that no map references.
 */
import { assert, concatBytes, EMPTY, isZero } from '../../base/index.ts';
import { type BlockObject, storeCall, type WritableBlockObject } from '../../blocker/index.ts';
import { type MapChange, type OpenMap, type PartialEntry, SUB_BLOCKS } from '../../mapper/index.ts';
import type { Block } from './block.ts';
import { copyWhole } from './copy-whole.ts';
import { type BlockChange, createObject, setPlain } from './own-object.ts';
import { hasSubBlock, isComplete, NO_SUB_BLOCKS, type Presence, withSubBlocks } from './partial-blocks.ts';

/** The part of the volume that a change uses. */
export interface ChangingVolume {
  readonly owned: { readonly map: OpenMap } | null;
  readonly blockSizeBytes: number;
  /** Returns true if zeroing the range leaves no data in the block. */
  emptiesBlock(block: Block, start: number, length: number): boolean;
}

export async function changeEntry(volume: ChangingVolume, block: Block, change: BlockChange): Promise<void> {
  assert(
    volume.owned !== null && block.exclusive,
    'an entry is changed by the owner, with exclusive access to the block',
  );
  const { map } = volume.owned;
  if (map.failed) throw map.failed;
  if (block.object === null) {
    if (change.data !== null && !isZero(change.data))
      await firstWrite(map, block, change.start, change.data, volume.blockSizeBytes);
  } else if (change.data === null && volume.emptiesBlock(block, change.start, change.length)) {
    await dropBlock(map, block, volume.blockSizeBytes);
  } else if (block.partial !== null && block.writable === null) {
    await copyWhole(map, block, change, volume.blockSizeBytes);
  } else {
    await copyOnWrite(map, block, change, volume.blockSizeBytes);
  }
}

async function recordOrRelease(map: OpenMap, change: MapChange, created: BlockObject): Promise<void> {
  try {
    await map.recordChange(change);
  } catch (error) {
    created.release();
    throw error;
  }
}

async function firstWrite(
  map: OpenMap,
  block: Block,
  start: number,
  data: Uint8Array,
  blockSizeBytes: number,
): Promise<void> {
  const object = await createObject(map, block.index, start, data, blockSizeBytes);
  await recordOrRelease(map, { kind: 'plain', index: block.index, generation: object.generation }, object);
  setPlain(block, object);
}

/**
 * Zeroes a whole block by dropping its entry. A live block object is emptied at once, in place, which frees its space.
 */
async function dropBlock(map: OpenMap, block: Block, blockSizeBytes: number): Promise<void> {
  const { writable } = block;
  if (writable !== null) {
    await storeCall((waiter) => writable.zero(0, blockSizeBytes, waiter));
    // The block's own object now reads as zeros, but a partial entry would still expose its base.
  }
  await map.recordChange({ kind: 'absent', index: block.index });
  setPlain(block, null);
}

/**
 * Copy-on-write: writes whole sub-blocks to the block's own object, creating it if necessary, and adds them to the
 * presence bitmap.
 */
async function copyOnWrite(map: OpenMap, block: Block, change: BlockChange, blockSizeBytes: number): Promise<void> {
  const present = block.partial ?? NO_SUB_BLOCKS;
  const base = block.partial ? block.base : block.object;
  assert(base !== null, 'a shared block has an object to read from');
  const subBlockBytes = blockSizeBytes / SUB_BLOCKS;
  const end = change.start + change.length;
  const first = Math.floor(change.start / subBlockBytes);
  const last = Math.floor((end - 1) / subBlockBytes);
  // Read the unwritten edges of newly copied sub-blocks from the base.
  const head = await readEdge(base, hasSubBlock(present, first) ? change.start : first * subBlockBytes, change.start);
  const tail = await readEdge(base, end, hasSubBlock(present, last) ? end : (last + 1) * subBlockBytes);
  const own = await putWithEdges(map, block, change, head, tail, blockSizeBytes);
  await recordPresence(map, block, own, base, withSubBlocks(present, first, last)).catch((error: unknown) => {
    if (own !== block.writable) own.release();
    throw error;
  });
}

async function readEdge(base: BlockObject, from: number, to: number): Promise<Uint8Array> {
  if (from === to) return EMPTY;
  const bytes = new Uint8Array(to - from);
  await storeCall((waiter) => base.read(from, bytes, waiter));
  return bytes;
}

/**
 * Writes data together with its edges in one operation. Zeros become a hole between the edges, which also clears any
 * remains of a failed change.
 */
async function putWithEdges(
  map: OpenMap,
  block: Block,
  { start, length, data }: BlockChange,
  head: Uint8Array,
  tail: Uint8Array,
  blockSizeBytes: number,
): Promise<WritableBlockObject> {
  const { writable } = block;
  const from = start - head.byteLength;
  if (data !== null) {
    const bytes = head.byteLength + tail.byteLength === 0 ? data : concatBytes([head, data, tail]);
    if (writable === null) return createObject(map, block.index, from, bytes, blockSizeBytes);
    await storeCall((waiter) => writable.write(from, bytes, waiter));
    return writable;
  }
  const own = writable ?? (await createObject(map, block.index, from, head, blockSizeBytes));
  try {
    if (writable !== null) await storeCall((waiter) => own.zero(start, length, waiter));
    if (writable !== null && head.byteLength > 0) await storeCall((waiter) => own.write(from, head, waiter));
    if (tail.byteLength > 0) await storeCall((waiter) => own.write(start + length, tail, waiter));
  } catch (error) {
    if (writable === null) own.release();
    throw error;
  }
  return own;
}

async function recordPresence(
  map: OpenMap,
  block: Block,
  own: WritableBlockObject,
  base: BlockObject,
  presence: Presence,
): Promise<void> {
  if (isComplete(presence)) {
    await map.recordChange({ kind: 'plain', index: block.index, generation: own.generation });
    if (base === block.object) block.base = base;
    block.object = own;
    setPlain(block, own);
    return;
  }
  const entry: PartialEntry = { generation: own.generation, base: base.generation, baseIndex: base.index, ...presence };
  await map.recordChange({ kind: 'partial', index: block.index, ...entry });
  block.partial = entry;
  block.base = base;
  block.object = own;
  block.writable = own;
}
