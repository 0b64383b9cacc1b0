/**
 * An object's content is a sequence of pieces. Each has its own block object, so objects can
 * share blocks, and zeros need none. ADR 16 has the rules that keep garbage collection correct.
 */

import type { ObjectName } from '../../blocker/index.ts';
import type { BlockRun } from '../../mapper/index.ts';
import type { Classified } from './classes.ts';
import type { Checksum } from './records.ts';

/** The largest piece, and the block size of hashmaps. */
export const BLOCK_BYTES = 4 << 20;
/** A read verifies whole units of this size. */
export const CHECKSUM_BYTES = 128 << 10;
/** The most pieces in an object's own record. More go into a piece list. */
export const INLINE_PIECES = 8;
/** The most pieces in one page of a list. */
export const PAGE_PIECES = 128;
/** A smaller piece is not deduplicated: its entry in the hash index would cost more than it saves. */
const MIN_DEDUPLICATED_BYTES = 64 << 10;
/** The block hash of zeros, whatever their number. */
export const ZERO_HASH = 'e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855';

/** A part of a multipart object. The parts are numbered from 1 without gaps, whatever their numbers in the upload. */
export interface ObjectPart {
  readonly number: number;
  readonly start: number;
  readonly size: number;
  readonly checksum?: Checksum;
}

/** Its class is that of its block. Zeros have none. */
export interface Piece extends Classified {
  readonly length: number;
  /** Null for zeros. The block object has no trailing zeros, because the store reads zeros beyond its end. */
  readonly block: ObjectName | null;
  /** The SHA-256 of the content without trailing zeros, in hex. Null if deduplication was off. */
  readonly sha256: string | null;
  /** The checksum of each `CHECKSUM_BYTES` of the content, in base64; see `hashes.ts`. Empty for zeros. */
  readonly checksums: string;
  /**
   * Valid only if the record has a `partCount`. Stored here, the parts follow the content through copies, versions and
   * tombstones, and the record stays small.
   */
  readonly part?: ObjectPart;
}

/** A block object, and the key of an index entry that referred to it. The key is opaque to gateways. */
export interface HeldBlock extends Classified {
  readonly block: ObjectName;
  readonly holder: string;
}

/**
 * A piece in a request. The owner of the index records `shared` if its holder still refers to it. Otherwise it records
 * `block`, which must then be in the request's own generation.
 */
export interface NewPiece extends Piece {
  readonly shared?: HeldBlock;
}

/** Exactly one of the fields is present in content that consists of pieces. */
export interface PieceContent<Each extends Piece = Piece> {
  readonly pieces?: readonly Each[];
  /** The id of a piece list. */
  readonly list?: string;
}

export const hasPieces = ({ pieces, list }: PieceContent): boolean => pieces !== undefined || list !== undefined;

export const zeroPiece = (length: number): Piece => ({ length, block: null, sha256: ZERO_HASH, checksums: '' });

export const lengthOf = (pieces: readonly Piece[]): number => pieces.reduce((sum, { length }) => sum + length, 0);

export type HashedPiece = Piece & { readonly block: ObjectName; readonly sha256: string };

/** Whether the hash index counts the piece. */
export function isDeduplicated(piece: Piece): piece is HashedPiece {
  return piece.block !== null && piece.sha256 !== null && piece.length >= MIN_DEDUPLICATED_BYTES;
}

export const holderOf = (key: Uint8Array): string => Buffer.from(key).toString('base64');
export const keyOfHolder = (holder: string): Uint8Array => Buffer.from(holder, 'base64');

export const isSameBlock = (a: ObjectName, b: ObjectName): boolean =>
  a.generation === b.generation && a.index === b.index;

export function includesBlock(runs: readonly BlockRun[], { generation, index }: ObjectName): boolean {
  return runs.some((run) => run.generation === generation && run.first <= index && index < run.first + run.count);
}

/** Returns the block objects of the pieces, in order and with repetitions. */
export function runsOf(pieces: readonly Pick<Piece, 'block'>[]): BlockRun[] {
  const runs: { generation: BlockRun['generation']; first: number; count: number }[] = [];
  for (const { block } of pieces) {
    if (block === null) continue;
    const last = runs.at(-1);
    if (last?.generation === block.generation && last.first + last.count === block.index) last.count++;
    else runs.push({ generation: block.generation, first: block.index, count: 1 });
  }
  return runs;
}
