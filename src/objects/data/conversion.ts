/**
 * Hashes an object of version 0.3.0, or one that was stored without deduplication, and converts it to pieces with
 * hashes and checksums. The pieces refer to the blocks that the object has, so no data is written.
 */

import { createHash } from 'node:crypto';
import { ArchipelagoError } from '../../base/index.ts';
import type { HashmapCalls } from '../calls.ts';
import { classField } from '../core/classes.ts';
import { blockHash, checksumsOf } from '../core/hashes.ts';
import { type ObjectKey, objectKey } from '../core/keys.ts';
import { BLOCK_BYTES, hasPieces, holderOf, type NewPiece, ZERO_HASH, zeroPiece } from '../core/pieces.ts';
import type { ObjectRecord } from '../core/records.ts';
import type { ObjectData } from './object-data.ts';

const HASH_BYTES = 32;

export interface ConversionOptions {
  readonly data: Pick<ObjectData, 'assemble' | 'reader'>;
  readonly index: Pick<HashmapCalls, 'convertObject'>;
  /** Precedes the hashing of each block. */
  readonly takeTurn?: (() => Promise<void> | undefined) | undefined;
}

/**
 * Returns the concatenated block hashes of an even object, also if the index refuses the conversion. Fails with
 * `corrupt`, and converts nothing, if the object is damaged.
 */
export async function convert(options: ConversionOptions, key: ObjectKey, record: ObjectRecord) {
  const { data, index } = options;
  const hashes = Buffer.alloc(HASH_BYTES * Math.ceil(record.size / BLOCK_BYTES));
  const pieces = hashedPieces(options, key, record, hashes);
  // This iterator has no `return`, so a refused draft does not end the generator.
  const forDraft = { [Symbol.asyncIterator]: () => ({ next: () => pieces.next() }) };
  try {
    await data.assemble(key.account, forDraft, async ({ merkle, ...content }) => {
      return (await index.convertObject({ ...key, ...content, upload: record.upload, merkle: merkle! })) ?? {};
    });
  } catch (error) {
    // A full store still serves the hashmap.
    if (!(error instanceof ArchipelagoError) || error.code !== 'no-space') throw error;
  }
  for await (const _ of pieces);
  return hashes;
}

export function* splitHashes(hashes: Buffer): Generator<string> {
  for (let at = 0; at < hashes.length; at += HASH_BYTES) yield hashes.toString('hex', at, at + HASH_BYTES);
}

export function md5Mismatch(): ArchipelagoError {
  return new ArchipelagoError('corrupt', 'the stored content does not have the MD5 of its upload', {
    hint: 'upload the object again',
  });
}

/** Fills `hashes` as it yields the pieces. */
async function* hashedPieces(options: ConversionOptions, key: ObjectKey, record: ObjectRecord, hashes: Buffer) {
  const { reader } = options.data;
  // The reader verifies pieces itself.
  const md5 = hasPieces(record) ? null : createHash('md5');
  const buffer = Buffer.allocUnsafeSlow(Math.min(record.size, BLOCK_BYTES));
  let place = 0;
  for await (const { block, shared, part } of blocksOf(reader, record, holderOf(objectKey(key)))) {
    const start = place * BLOCK_BYTES;
    const bytes = buffer.subarray(0, Math.min(BLOCK_BYTES, record.size - start));
    let at = 0;
    for await (const chunk of reader.read(record, start, start + bytes.length)) {
      bytes.set(chunk, at);
      md5?.update(chunk);
      at += chunk.byteLength;
    }
    await options.takeTurn?.();
    const sha256 = blockHash(bytes);
    hashes.write(sha256, HASH_BYTES * place++, 'hex');
    if (sha256 === ZERO_HASH) yield { ...zeroPiece(bytes.length), ...(part && { part }) };
    else
      yield {
        length: bytes.length,
        block,
        sha256,
        checksums: checksumsOf(bytes),
        shared: shared!,
        ...classField(record.class),
        ...(part && { part }),
      };
  }
  if (md5 === null || md5.digest('hex') === record.etag) return;
  reader.mismatches++;
  throw md5Mismatch();
}

async function* blocksOf(
  reader: ObjectData['reader'],
  record: ObjectRecord,
  holder: string,
): AsyncGenerator<Pick<NewPiece, 'block' | 'shared' | 'part'>> {
  if (hasPieces(record)) yield* reader.pieces(record, holder);
  for (const { generation, first, count } of record.blocks) {
    for (let index = first; index < first + count; index++)
      yield { block: { generation, index }, shared: { block: { generation, index }, holder } };
  }
}
