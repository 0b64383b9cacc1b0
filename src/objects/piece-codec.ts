/**
 * The stored form of pieces, piece lists and the hash index. GC sees only the block runs of an entry, so the location
 * of a piece is stored there and nowhere else: each piece with checksums takes the next block of the runs.
 */

import { ArchipelagoError, type Generation } from '../base/index.ts';
import type { ObjectName } from '../blocker/index.ts';
import type { BlockRun, TableEntry } from '../mapper/index.ts';
import { type Classified, classField } from './core/classes.ts';
import { checksumsLength } from './core/hashes.ts';
import { type ObjectPart, type Piece, type PieceContent, runsOf, zeroPiece } from './core/pieces.ts';
import { encodeBytes, recordCodec } from './record-codec.ts';

const CONTENT_FIELDS = { pieces: { id: 1, type: 'Piece', rule: 'repeated' }, list: { id: 2, type: 'string' } };

/** For records with a field of type `Content`. */
export const CONTENT_MESSAGES = {
  Content: { fields: CONTENT_FIELDS },
  Piece: {
    fields: {
      length: { id: 1, type: 'uint32' },
      sha256: { id: 2, type: 'bytes' },
      checksums: { id: 3, type: 'bytes' },
      part: { id: 4, type: 'Part' },
      class: { id: 5, type: 'string' },
    },
  },
  Part: {
    fields: {
      number: { id: 1, type: 'uint32' },
      start: { id: 2, type: 'double' },
      size: { id: 3, type: 'double' },
      checksum: { id: 4, type: 'PartChecksum' },
    },
  },
  PartChecksum: { fields: { algorithm: { id: 1, type: 'string' }, value: { id: 2, type: 'string' } } },
};

interface StoredPiece extends Classified {
  readonly length: number;
  readonly sha256?: Uint8Array;
  readonly checksums?: Uint8Array;
  readonly part?: ObjectPart;
}

export type StoredContent = { readonly pieces?: readonly StoredPiece[]; readonly list?: string };

/** A piece list never changes once a record has named it. Until then it is a draft. */
export interface ListRecord {
  /** The account in whose hash index entries the pieces are counted. */
  readonly account: string;
  /** The total length of the pieces. */
  readonly size: number;
  /** The number of records that name the list. */
  readonly holders: number;
  /** The generation under which a draft is built. Null once the list has been named or abandoned. */
  readonly generation: Generation | null;
  /** A repair has found that pages are lost. */
  readonly hasGap?: true;
}

/** A block with a certain hash, and the number of pieces in one account that refer to it. */
export interface HashRecord {
  readonly block: ObjectName;
  readonly pieces: number;
  /** The account's tenancy when it last received this content. A hashmap may use the entry only in that tenancy. */
  readonly tenancy?: number;
}

const pages = recordCodec<StoredContent>('piece list page', CONTENT_FIELDS, { messages: CONTENT_MESSAGES });
const lists = recordCodec<ListRecord>('piece list', {
  account: { id: 1, type: 'string' },
  size: { id: 2, type: 'double' },
  holders: { id: 3, type: 'double' },
  generation: { id: 4, type: 'double' },
  hasGap: { id: 5, type: 'bool' },
});
const hashes = recordCodec<Omit<HashRecord, 'block'>>('block hash', {
  pieces: { id: 1, type: 'double' },
  tenancy: { id: 2, type: 'double' },
});

export function storedContent({ pieces = [], list }: PieceContent): StoredContent {
  if (list !== undefined) return { list };
  return {
    pieces: pieces.map(({ length, block, sha256, checksums, part, class: className }) =>
      block === null
        ? { length, ...(part && { part }) }
        : {
            length,
            checksums: Buffer.from(checksums, 'base64'),
            ...(sha256 !== null && { sha256: Buffer.from(sha256, 'hex') }),
            ...classField(className),
            ...(part && { part }),
          },
    ),
  };
}

export function contentOf({ pieces = [], list }: StoredContent, runs: readonly BlockRun[]): PieceContent {
  return list ? { list } : { pieces: piecesOf(pieces, runs) };
}

function piecesOf(stored: readonly StoredPiece[], runs: readonly BlockRun[]): Piece[] {
  let [place, used] = [0, 0];
  const pieces = stored.map(({ length, sha256, checksums, class: className }): Piece => {
    if (!checksums?.length) return zeroPiece(length);
    const run = runs[place];
    if (run === undefined || checksums.length !== checksumsLength(length)) throw inconsistent();
    const block = { generation: run.generation, index: run.first + used };
    if (++used === run.count) [place, used] = [place + 1, 0];
    const hash = sha256?.length ? encodeBytes(sha256) : null;
    return { length, block, sha256: hash, checksums: encodeBytes(checksums, 'base64'), ...classField(className) };
  });
  if (place < runs.length) throw inconsistent();
  if (!stored.some(({ part }) => part)) return pieces;
  return pieces.map((piece, each) => ({ ...piece, ...partOf(stored[each]!) }));
}

function partOf({ part }: StoredPiece): Pick<Piece, 'part'> {
  if (!part) return {};
  const { number, start, size, checksum } = part;
  return {
    part: {
      number,
      start,
      size,
      ...(checksum && { checksum: { algorithm: checksum.algorithm, value: checksum.value } }),
    },
  };
}

const inconsistent = () => new ArchipelagoError('corrupt', 'the pieces of a stored record do not match its blocks');

export function pageEntry(key: Uint8Array, pieces: readonly Piece[]): TableEntry {
  return { key, value: pages.encode(storedContent({ pieces })), blocks: runsOf(pieces) };
}

export const pageOf = ({ value, blocks }: TableEntry): Piece[] => piecesOf(pages.decode(value).pieces ?? [], blocks);

export const listEntry = (key: Uint8Array, record: ListRecord): TableEntry => ({
  key,
  value: lists.encode(record),
  blocks: [],
});

export function listOf(entry: TableEntry | null): ListRecord | null {
  if (entry === null) return null;
  const { account, size, holders, generation, hasGap } = lists.decode(entry.value);
  return { account, size, holders, generation: generation || null, ...(hasGap && { hasGap }) };
}

/** The key of a list ends with a separator, and that of a page with a digit. */
export const listOrPageOf = (entry: TableEntry) => (entry.key.at(-1) === 0 ? listOf(entry)! : pageOf(entry));

export function hashEntry(key: Uint8Array, { block, ...fields }: HashRecord): TableEntry {
  return { key, value: hashes.encode(fields), blocks: runsOf([{ block }]) };
}

export function hashOf(entry: TableEntry | null): HashRecord | null {
  if (entry === null) return null;
  const [run] = entry.blocks;
  if (run === undefined) throw new ArchipelagoError('corrupt', 'a stored block hash record has no block');
  const { pieces, tenancy } = hashes.decode(entry.value);
  return { block: { generation: run.generation, index: run.first }, pieces, ...(tenancy && { tenancy }) };
}
