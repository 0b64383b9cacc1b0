/**
 * Codec of the volume header, which the store replaces atomically. Version 1, all integers big-endian:
 *
 *      0  4  magic 'ArVh'
 *      4  2  version
 *      6  2  flags: bit 0 the map has a root; from version 3, bit 1 the log may have the slots of a write log
 *      8  4  total length, including the checksum
 *     12  4  number of content roots; zero below version 3
 *     16  8  volume id
 *     24  8  epoch of the owner that wrote it
 *     32 32  root page: generation (8), sequence (8), blocks (8), checksum (4), zero (4); all zero without a root
 *     64  8  first journal segment after the checkpoint
 *     72  8  naming generation
 *     80  8  next page sequence
 *     88  4  number of live generations
 *     92  4  number of unclean generations
 *     96     live, then unclean generations, 8 each, ascending
 *    end  4  CRC-32 of all preceding bytes
 *
 * Version 2 is for a log with regions. It has these fields between the generations and the checksum:
 *
 *         4  number of hot ranges
 *         4  number of unfenced ranges
 *            hot, then unfenced ranges, ascending: first block (8), block after the last (8)
 *
 * Version 3 is for a log with content roots, a writer or slots. It is like version 2, and has before the checksum the
 * roots of `content-roots.ts`, and then the record of `writer.ts` if there is a writer.
 *
 * In every version, the magic, version and length are at these offsets, and the checksum is last.
 */
import {
  ArchipelagoError,
  assert,
  crc32,
  type Epoch,
  type Generation,
  type PageRef,
  type VolumeId,
  viewOf,
  writeCounter,
} from '../../base/index.ts';
import { type BlockRanges, MAX_RANGES } from './block-ranges.ts';
import { CONTENT_ROOT_BYTES, MAX_CONTENT_ROOTS, readContentRoot, writeContentRoot } from './content-roots.ts';
import { regionsOf } from './live.ts';
import { INDEX_LIMIT } from './page.ts';
import type { VolumeHeader } from './types.ts';
import { readWriter, writerBytes, writeWriter } from './writer.ts';

const HEADER_VERSION = 3;
const VERSION_WITH_REGIONS = 2;
const VERSION_WITHOUT_REGIONS = 1;
const MAGIC = 0x41725668;
const LISTS_AT = 96;
const CHECKSUM_BYTES = 4;
const FLAG_ROOT = 1;
const FLAG_SLOTS = 2;
const TWO_TO_32 = 0x1_0000_0000;
/** An owner increments the segment number, which must stay a safe integer. */
export const MAX_SEGMENT = 2 ** 52;

export interface StoredHeader {
  readonly volume: VolumeId;
  readonly epoch: Epoch;
  readonly header: VolumeHeader;
}

export function encodeHeader(volume: VolumeId, epoch: Epoch, header: VolumeHeader): Uint8Array {
  const { root, writer, contentRoots = [], liveGenerations: live, uncleanGenerations: unclean } = header;
  const isLatest = writer !== undefined || contentRoots.length > 0 || header.hasSlots === true;
  const regions = isLatest ? regionsOf(header) : header.regions;
  assert(live.includes(header.namingGeneration), 'the naming generation is live');
  assert(isAscending(live) && isAscending(unclean), 'generations are listed in ascending order');
  assert(header.segment <= MAX_SEGMENT, 'the segment number can be incremented');
  assert(!regions || (areValidRanges(regions.hot) && areValidRanges(regions.unfenced)), 'regions are in order');
  const bounds = regions ? [...regions.hot, ...regions.unfenced] : [];
  const listBytes = (live.length + unclean.length + bounds.length + (regions ? 1 : 0)) * 8;
  const restBytes = contentRoots.length * CONTENT_ROOT_BYTES + (writer ? writerBytes(writer) : 0);
  const length = LISTS_AT + listBytes + restBytes + CHECKSUM_BYTES;
  const bytes = new Uint8Array(length);
  const view = viewOf(bytes);
  view.setUint32(0, MAGIC);
  view.setUint16(4, isLatest ? HEADER_VERSION : regions ? VERSION_WITH_REGIONS : VERSION_WITHOUT_REGIONS);
  view.setUint16(6, (root === null ? 0 : FLAG_ROOT) | (header.hasSlots ? FLAG_SLOTS : 0));
  view.setUint32(8, length);
  view.setUint32(12, contentRoots.length);
  writeCounter(view, 16, volume);
  writeCounter(view, 24, epoch);
  if (root !== null) {
    writeCounter(view, 32, root.generation);
    writeCounter(view, 40, root.sequence);
    writeCounter(view, 48, root.blocks);
    view.setUint32(56, root.checksum);
  }
  writeCounter(view, 64, header.segment);
  writeCounter(view, 72, header.namingGeneration);
  writeCounter(view, 80, header.nextPageSequence);
  view.setUint32(88, live.length);
  view.setUint32(92, unclean.length);
  let at = LISTS_AT;
  for (const list of [live, unclean]) {
    for (const generation of list) {
      writeCounter(view, at, generation);
      at += 8;
    }
  }
  if (regions) {
    view.setUint32(at, regions.hot.length / 2);
    view.setUint32(at + 4, regions.unfenced.length / 2);
    at += 8;
  }
  for (const bound of bounds) {
    writeCounter(view, at, bound);
    at += 8;
  }
  for (const each of contentRoots) at = writeContentRoot(view, at, each);
  if (writer) at = writeWriter(view, at, writer);
  assert(at === length - CHECKSUM_BYTES, 'a header fills its bytes');
  view.setUint32(at, crc32(bytes.subarray(0, at)));
  return bytes;
}

/** Throws `corrupt`, or `unsupported-version`. */
export function decodeHeader(bytes: Uint8Array, volume: VolumeId): StoredHeader {
  const view = viewOf(bytes);
  const length = bytes.byteLength;
  if (length < 12 + CHECKSUM_BYTES) throw damaged(volume, `is ${length} bytes long`);
  if (view.getUint32(0) !== MAGIC) throw damaged(volume, 'is not a volume header');
  if (view.getUint32(8) !== length)
    throw damaged(volume, `is ${length} bytes long, but its length field is ${view.getUint32(8)}`);
  if (crc32(bytes.subarray(0, length - CHECKSUM_BYTES)) !== view.getUint32(length - CHECKSUM_BYTES))
    throw damaged(volume, 'fails its checksum');
  const version = view.getUint16(4);
  if (version > HEADER_VERSION) {
    throw new ArchipelagoError(
      'unsupported-version',
      `the header of volume ${volume} has version ${version}; this program supports ${HEADER_VERSION}`,
      {
        hint: 'update this node',
      },
    );
  }
  if (version === 0 || length < LISTS_AT + CHECKSUM_BYTES)
    throw damaged(volume, `has version ${version} and ${length} bytes`);
  const counter = (at: number, max = Number.MAX_SAFE_INTEGER): number => {
    const value = view.getUint32(at) * TWO_TO_32 + view.getUint32(at + 4);
    if (value > max) throw damaged(volume, `has an invalid number at byte ${at}`);
    return value;
  };
  if (counter(16) !== volume) throw damaged(volume, `belongs to volume ${counter(16)}`);
  const liveCount = view.getUint32(88);
  const uncleanCount = view.getUint32(92);
  const regionsAt = LISTS_AT + (liveCount + uncleanCount) * 8;
  const hasRegions = version !== VERSION_WITHOUT_REGIONS;
  if (hasRegions ? length < regionsAt + 8 + CHECKSUM_BYTES : length !== regionsAt + CHECKSUM_BYTES)
    throw damaged(volume, 'has generation lists that do not match its length');
  const list = (from: number, count: number): Generation[] => {
    const generations = Array.from({ length: count }, (_, place) => counter(from + place * 8) as Generation);
    if (!isAscending(generations)) throw damaged(volume, 'has generations out of order');
    return generations;
  };
  const liveGenerations = list(LISTS_AT, liveCount);
  const uncleanGenerations = list(LISTS_AT + liveCount * 8, uncleanCount);
  const namingGeneration = counter(72) as Generation;
  if (!liveGenerations.includes(namingGeneration)) throw damaged(volume, 'has a naming generation that is not live');
  const root: PageRef | null =
    (view.getUint16(6) & FLAG_ROOT) === 0
      ? null
      : {
          generation: counter(32) as Generation,
          sequence: counter(40),
          checksum: view.getUint32(56),
          blocks: counter(48),
        };
  return {
    volume,
    epoch: counter(24) as Epoch,
    header: {
      root,
      segment: counter(64, MAX_SEGMENT),
      namingGeneration,
      liveGenerations,
      uncleanGenerations,
      nextPageSequence: counter(80),
      ...(hasRegions && decodeRest(view, regionsAt, version === HEADER_VERSION, volume)),
    },
  };
}

/** Decodes the fields after the generations. */
function decodeRest(
  view: DataView,
  at: number,
  isLatest: boolean,
  volume: VolumeId,
): Pick<VolumeHeader, 'regions' | 'writer' | 'contentRoots' | 'hasSlots'> {
  const hotCount = view.getUint32(at);
  const unfencedCount = view.getUint32(at + 4);
  const rootCount = isLatest ? view.getUint32(12) : 0;
  const rootsAt = at + 8 + (hotCount + unfencedCount) * 16;
  const endBytes = rootsAt + rootCount * CONTENT_ROOT_BYTES;
  const checksumAt = view.byteLength - CHECKSUM_BYTES;
  const hasSlots = isLatest && (view.getUint16(6) & FLAG_SLOTS) !== 0;
  const hasWriter = isLatest && ((rootCount === 0 && !hasSlots) || endBytes < checksumAt);
  const writer = hasWriter ? readWriter(view, endBytes, checksumAt) : undefined;
  if (writer === null) throw damaged(volume, 'has an invalid record of a writer');
  if (Math.max(hotCount, unfencedCount) > MAX_RANGES || checksumAt !== endBytes + (writer ? writerBytes(writer) : 0))
    throw damaged(volume, 'has region lists that do not match its length');
  const list = (from: number, count: number): BlockRanges => {
    const bounds = Array.from({ length: 2 * count }, (_, place) => Number(view.getBigUint64(from + place * 8)));
    if (!areValidRanges(bounds)) throw damaged(volume, 'has regions out of order');
    return bounds;
  };
  const regions = { hot: list(at + 8, hotCount), unfenced: list(at + 8 + hotCount * 16, unfencedCount) };
  if (rootCount > MAX_CONTENT_ROOTS) throw damaged(volume, `has ${rootCount} content roots`);
  const contentRoots = Array.from({ length: rootCount }, (_, place) => {
    const root = readContentRoot(view, rootsAt + place * CONTENT_ROOT_BYTES);
    if (root === null) throw damaged(volume, 'has an invalid content root');
    return root;
  });
  return { regions, ...(writer && { writer }), ...(rootCount > 0 && { contentRoots }), ...(hasSlots && { hasSlots }) };
}

function areValidRanges(bounds: BlockRanges): boolean {
  if (bounds.length % 2 !== 0 || bounds.length > 2 * MAX_RANGES) return false;
  return bounds.every((bound, place) => bound > (bounds[place - 1] ?? -1) && bound <= INDEX_LIMIT);
}

function isAscending(generations: readonly Generation[]): boolean {
  return generations.every(
    (generation, place) => generation > (place === 0 ? 0 : (generations[place - 1] as Generation)),
  );
}

function damaged(volume: VolumeId, what: string): ArchipelagoError {
  return new ArchipelagoError('corrupt', `the header of volume ${volume} ${what}`, {
    hint: 'restore the volume from a snapshot',
  });
}
