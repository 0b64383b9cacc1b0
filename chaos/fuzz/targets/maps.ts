/** The stored forms of a volume's map. What an owner accepts, it must be able to change, write and read again. */
import assert from 'node:assert/strict';
import { crc32, type Epoch, type Generation, type PageRef, type VolumeId } from '../../../src/base/index.ts';
import { BlockMap } from '../../../src/mapper/core/block-map.ts';
import { type BlockEntry, MAX_SOURCES, plainEntry, refersTo, withUnits } from '../../../src/mapper/core/entry.ts';
import { decodeHeader, encodeHeader, MAX_SEGMENT } from '../../../src/mapper/core/header.ts';
import { FrameWriter, frameSeed, type JournalTail } from '../../../src/mapper/core/journal.ts';
import { Leaf } from '../../../src/mapper/core/leaf.ts';
import { spanOf } from '../../../src/mapper/core/levels.ts';
import { applyGenerations, NO_GENERATIONS, regionsOf } from '../../../src/mapper/core/live.ts';
import { decodePage, encodeInner, encodeLeaf, Inner, type Page } from '../../../src/mapper/core/page.ts';
import { salvageChanges } from '../../../src/mapper/core/salvage.ts';
import {
  changesGenerations,
  entryChange,
  type LoggedChange,
  type VolumeHeader,
} from '../../../src/mapper/core/types.ts';
import { PageWalk, visitLeaf } from '../../../src/mapper/core/walk.ts';
import type { WriterRecord } from '../../../src/mapper/core/writer.ts';
import { decodeLog } from '../../../src/mapper/log-damage.ts';
import type { Mutator } from '../mutator.ts';
import { mustSucceed } from '../oracle.ts';

const VOLUME = 7 as VolumeId;
const EPOCH = 3 as Epoch;
const NEXT_GENERATION = 1_000_003 as Generation;
const ROOT: PageRef = { generation: 2 as Generation, sequence: 1, checksum: 0, blocks: 1 };

/** Returns a partial entry: in bitmap form, or in extent form with runs or bit planes. */
function sampleEntry(mutator: Mutator, index: number, allowsExtents: boolean): BlockEntry {
  let entry = plainEntry({ generation: 1 as Generation, index: mutator.pick([index, index, 300]) });
  const units = allowsExtents ? 1 : 16;
  for (const generation of mutator.several(allowsExtents ? 7 : 1, (place) => (2 + place) as Generation)) {
    const starts = mutator.several(
      allowsExtents ? mutator.pick([2, 2, 90]) : 4,
      () => units * mutator.below(1024 / units),
    );
    entry = withUnits(
      entry,
      { generation, index },
      starts.map((first) => ({ first, end: first + units })),
    );
  }
  return entry;
}

/** Returns the entry after a snapshot and a small write. */
function afterWrite(entry: BlockEntry, index: number): BlockEntry {
  const own = { generation: NEXT_GENERATION, index };
  return entry.sources.length === MAX_SOURCES || refersTo(entry, own)
    ? entry
    : withUnits(entry, own, [{ first: 5, end: 6 }]);
}

function samplePage(mutator: Mutator): Page {
  if (mutator.chance(0.2)) {
    const inner = new Inner(mutator.below(3), 0);
    for (const slot of mutator.several(4, () => mutator.below(inner.children.length))) inner.children[slot] = ROOT;
    return inner;
  }
  const allowsExtents = mutator.chance(0.5);
  const level = allowsExtents ? mutator.pick([0, -1]) : 0;
  const leaf = new Leaf(mutator.below(2) * spanOf(level), 0, level);
  if (mutator.chance(0.05)) for (let slot = 0; slot < leaf.span; slot++) leaf.set(slot, 1);
  for (const slot of mutator.several(4, () => mutator.below(leaf.span))) {
    if (mutator.chance(0.4)) leaf.set(slot, 2, mutator.pick([leaf.first + slot, 9]));
    else leaf.setPartial(slot, sampleEntry(mutator, leaf.first + slot, allowsExtents && mutator.chance(0.7)));
  }
  return leaf;
}

const encodePage = (page: Page) => (page instanceof Leaf ? encodeLeaf(page) : encodeInner(page));

export function fuzzPage(mutator: Mutator): void {
  const sample = samplePage(mutator);
  const blocks = sample instanceof Leaf ? sample.count : sample.children.filter(Boolean).length;
  const decode = (bytes: Uint8Array) => decodePage({ ...ROOT, blocks, checksum: crc32(bytes) }, bytes);
  const page = decode(mutator.bytes(encodePage(sample)));
  mustSucceed(() => {
    if (page instanceof Leaf) {
      const write = (entry: BlockEntry, index: number) => page.setPartial(index - page.first, afterWrite(entry, index));
      visitLeaf(page, (generation, index) => assert(generation > 0 && Number.isSafeInteger(index)), write);
    }
    const bytes = encodePage(page);
    assert.deepEqual(encodePage(decode(bytes)), bytes);
  });
}

/** Repairs the length field and the final checksum of a header or frame. */
function seal(bytes: Buffer, lengthAt: number, seed = 0): Buffer {
  if (bytes.length < lengthAt + 8) return bytes;
  bytes.writeUInt32BE(bytes.length, lengthAt);
  bytes.writeUInt32BE(crc32(bytes.subarray(0, -4), seed), bytes.length - 4);
  return bytes;
}

/** Writes the header of a checkpoint after a handover, and that after a takeover. */
function checkNextHeaders(header: VolumeHeader): void {
  // The last valid number has no successor. No real log reaches it.
  const next = { ...header, segment: header.segment === MAX_SEGMENT ? MAX_SEGMENT : header.segment + 1 };
  for (const each of [next, applyGenerations(next, { kind: 'takeover', generation: NEXT_GENERATION })])
    if (each.namingGeneration > 0) {
      // A header of version 3 always has regions.
      const expected = each.writer || each.contentRoots ? { ...each, regions: regionsOf(each) } : each;
      assert.deepEqual(decodeHeader(encodeHeader(VOLUME, EPOCH, each), VOLUME).header, expected);
    }
}

function sampleWriter(mutator: Mutator): WriterRecord {
  const node = mutator.pick(['a', 'node-1', 'n'.repeat(255)]);
  return { term: { epoch: EPOCH, count: 1 + mutator.below(9) }, client: mutator.pick([1, 2 ** 48 - 1]), node };
}

export function fuzzHeader(mutator: Mutator): void {
  const liveGenerations = mutator.several(3, (place) => (2 + place) as Generation);
  const sample = encodeHeader(VOLUME, EPOCH, {
    ...{ root: mutator.pick([ROOT, null]), segment: 4, nextPageSequence: 2, liveGenerations },
    namingGeneration: liveGenerations.at(-1)!,
    uncleanGenerations: liveGenerations.slice(0, -1),
    ...(mutator.chance(0.6) && { regions: { hot: [0, 8, 64, 72], unfenced: [16, 32] } }),
    ...(mutator.chance(0.4) && { writer: sampleWriter(mutator) }),
    ...(mutator.chance(0.3) && { contentRoots: [ROOT] }),
  });
  const { header } = decodeHeader(mutator.bytes(seal(mutator.bytes(sample), 8), 0.05), VOLUME);
  mustSucceed(() => checkNextHeaders(header));
}

function sampleChange(mutator: Mutator): LoggedChange {
  const [index, generation] = [mutator.below(3000), (1 + mutator.below(9)) as Generation];
  if (mutator.chance(0.3)) return entryChange(index, sampleEntry(mutator, index, mutator.chance(0.5)));
  return mutator.pick<LoggedChange>([
    { kind: mutator.pick(['absent', 'truncate', 'fencedBelow']), index },
    { kind: 'plain', index, generation },
    { kind: 'naming', generation, closeOthers: mutator.chance(0.5) },
    { kind: 'takeover', generation },
    { kind: mutator.pick(['fenced', 'contentChanged']) },
    { kind: 'contentRoot', root: { ...ROOT, generation } },
    { kind: 'writer', writer: sampleWriter(mutator) },
    { kind: mutator.pick(['hot', 'cold']), first: index, end: index + 8 },
    { kind: 'keys', bytes: Buffer.from('keys') },
  ]);
}

/** Damages the header and the frames of a segment, and links them again. */
function sampleSegment(mutator: Mutator, segment: number, predecessor: JournalTail | null) {
  const bootId = mutator.pick(['a', 'a', 'b']);
  const writer = new FrameWriter({ volume: VOLUME, epoch: EPOCH, segment, bootId, predecessor });
  const [first, ...others] = mutator.several(3, (place) => {
    writer.begin();
    for (const change of mutator.several(3, () => sampleChange(mutator))) writer.add(change);
    return Buffer.from(writer.finish(mutator.chance(0.4) ? place : null));
  });
  const headerBytes = first!.readUInt32BE(8);
  const parts = [seal(mutator.bytes(first!.subarray(0, headerBytes), 0.1), 8)];
  for (const frame of [first!.subarray(headerBytes), ...others]) {
    frame.set(parts.at(-1)!.subarray(-4), 12);
    frame.set(parts[0]!.subarray(-4), 16);
    parts.push(seal(mutator.bytes(frame, 0.3), 4, frameSeed(VOLUME, segment)));
  }
  const bytes = Buffer.concat(parts);
  const tail =
    bytes.length < 4 ? null : { ...writer.tail!, length: bytes.length, checksum: bytes.readUInt32BE(bytes.length - 4) };
  return { number: segment, bytes: mutator.bytes(bytes, 0.15), tail };
}

export function fuzzJournal(mutator: Mutator): void {
  const chain = [sampleSegment(mutator, 0, null)];
  while (mutator.chance(0.5)) chain.push(sampleSegment(mutator, chain.length, chain.at(-1)!.tail));
  const segments = [...new Set(mutator.list(chain, 0.1))];
  applyChanges([...salvageChanges(segments, VOLUME, 0)]);
  const rules = { volume: VOLUME, epoch: EPOCH, bootId: 'a', expected: 'anything' } as const;
  const store = { isExact: mutator.chance(0.2), isSelfContained: mutator.chance(0.2) };
  const { replay } = decodeLog({ header: null, segments, isCacheLost: mutator.chance(0.3) }, { ...rules, ...store });
  mustSucceed(() => new FrameWriter({ ...rules, segment: replay.nextSegment, predecessor: replay.tail }));
  applyChanges(replay.changes);
}

function applyChanges(changes: readonly LoggedChange[]): void {
  mustSucceed(() => {
    const map = new BlockMap(null);
    let header: VolumeHeader = { ...NO_GENERATIONS, root: null, segment: 0 };
    for (const change of changes) {
      if (changesGenerations(change)) header = applyGenerations(header, change);
      else if (change.kind === 'partial') map.apply({ ...change, entry: afterWrite(change.entry, change.index) });
      else if (change.kind !== 'keys') map.apply(change);
    }
    const { root, pages } = map.checkpoint(NEXT_GENERATION, 1, 128);
    checkNextHeaders({ ...header, root });
    const walk = new PageWalk({ page: () => undefined, object: () => undefined });
    walk.add(root);
    for (let ref = walk.next(); ref !== null; ref = walk.next())
      walk.supply(ref, pages.find(({ sequence }) => sequence === ref.sequence)!.bytes);
  });
}
