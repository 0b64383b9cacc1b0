/**
 * Chunk files. A file is named `HASH.TAG`, and no name is ever written again after its deletion. A late deletion by a
 * paused prune therefore cannot hit a newer copy of the same chunk.
 *
 * A tag has 7 random digits for its writer, 2 that repeat the hash's last ones, and 7 with the size of the file. The
 * tags of 0.4.0 are entirely random.
 */
import { promisify } from 'node:util';
import { constants, zstdCompress, zstdCompressSync, zstdDecompress } from 'node:zlib';
import { freeBuffer, MAX_BLOCK_BYTES } from '../../base/index.ts';
import { ArchivedError, hasCode } from '../target/errors.ts';
import { CHUNKS, randomId } from '../target/format.ts';
import type { Target } from '../target/target.ts';
import { unpackRawFrame } from './raw-frames.ts';

export const CHUNK_NAME = /^[0-9a-f]{64}\.[0-9a-f]{16}$/;
const HASH_LENGTH = 64;
const WRITER_DIGITS = 5;
const RANDOM_DIGITS = 7;
const SIZE_DIGITS = 7;
const COMPRESSION = { [constants.ZSTD_c_compressionLevel]: 3 };
const SAMPLE_BYTES = 4096;
const MAX_INLINE_BYTES = 1024 ** 2;

export interface ChunkFile {
  readonly name: string;
  /** Null if the listing does not include it. */
  readonly sizeBytes: number | null;
  readonly isArchived?: true | undefined;
}

export const hashOf = (name: string) => name.slice(0, HASH_LENGTH);
export const tagOf = (name: string) => name.slice(HASH_LENGTH + 1);
export const shardOf = (hash: string) => `${CHUNKS}/${hash.slice(0, 2)}`;
export const chunkKey = (name: string) => `${shardOf(name)}/${name}`;

/** Returns the digits that a backup's id shares with the tags of its files. */
export const writerOf = (idOrTag: string) => idOrTag.slice(0, WRITER_DIGITS);

/** Incompressible data grows a little. */
const maxFileBytes = (lengthBytes: number) => lengthBytes + (lengthBytes >> 7) + 1024;

/** Returns the file size that a name records, or null. One in a thousand random tags appears to have one. */
export function recordedSize(name: string): number | null {
  if (!tagOf(name).startsWith(hashOf(name).slice(-2), RANDOM_DIGITS)) return null;
  const sizeBytes = Number.parseInt(name.slice(-SIZE_DIGITS), 16);
  return sizeBytes <= maxFileBytes(MAX_BLOCK_BYTES) ? sizeBytes : null;
}

const compressionOf = (data: Uint8Array) => ({ params: COMPRESSION, chunkSize: maxFileBytes(data.length) });

export function compressChunk(data: Uint8Array): Promise<Buffer> {
  return promisify(zstdCompress)(data, compressionOf(data));
}

/** For incompressible data, the streaming compressor of the thread pool takes six times the CPU time of a call. */
function isCheapToCompress(data: Uint8Array): boolean {
  const sample = data.subarray(data.length >> 1).subarray(0, SAMPLE_BYTES);
  return data.length <= MAX_INLINE_BYTES && zstdCompressSync(sample).length > sample.length;
}

/** Each attempt changes only the digits after those of the writer, for as long as they suffice. */
function randomDigits(id: string, attempt: number): string {
  if (attempt >= 16 ** (RANDOM_DIGITS - WRITER_DIGITS)) return randomId().slice(0, RANDOM_DIGITS);
  return (Number.parseInt(id.slice(0, RANDOM_DIGITS), 16) ^ attempt).toString(16).padStart(RANDOM_DIGITS, '0');
}

/** `id` must be random, and must not be used twice for one hash. */
export async function writeChunk(target: Target, hash: string, id: string, data: Uint8Array) {
  const content = isCheapToCompress(data) ? zstdCompressSync(data, compressionOf(data)) : await compressChunk(data);
  const sizeBytes = target.storedSize(content.length);
  const suffix = hash.slice(-2) + sizeBytes.toString(16).padStart(SIZE_DIGITS, '0');
  let attempt = 0;
  let name = `${hash}.${randomDigits(id, attempt)}${suffix}`;
  // A delayed attempt under the same name could bring the file back after its deletion.
  await target.write(chunkKey(name), content, () => {
    name = `${hash}.${randomDigits(id, ++attempt)}${suffix}`;
    return [chunkKey(name), content];
  });
  // The socket of a plain target may still refer to the content.
  if (target.isEncrypted) freeBuffer(content);
  return { name, sizeBytes };
}

export type ChunkRead = { readonly fileBytes: number } & ({ readonly data: Buffer } | { readonly problem: string });

/**
 * Reads and verifies a chunk file, or returns null if it is missing. Throws if the target is unavailable.
 * `expectedBytes` only sizes a buffer, so that a wrong manifest cannot make an intact file appear damaged.
 */
export async function readChunk(target: Target, name: string, expectedBytes = 1024 ** 2): Promise<ChunkRead | null> {
  const key = chunkKey(name);
  let content: Buffer | null;
  try {
    content = await target.read(key, maxFileBytes(MAX_BLOCK_BYTES));
  } catch (error) {
    if (!hasCode(error, 'io-error', 'corrupt')) throw error;
    // If the whole target is failing, this read fails too.
    await target.identity.read();
    const state = error.code === 'corrupt' ? 'damaged: it fails its authentication' : `unreadable: ${error.message}`;
    return { fileBytes: 0, problem: `${key} is ${state}` };
  }
  if (content === null) return null;
  const fileBytes = target.storedSize(content.length);
  const data = unpackRawFrame(content) ?? (await decompress(content, expectedBytes));
  if (data === null) return { fileBytes, problem: `${key} is damaged: it cannot be decompressed` };
  if ((await target.hash(data)) !== hashOf(name))
    return { fileBytes, problem: `${key} is damaged: it fails its checksum` };
  return { fileBytes, data };
}

/** Consumes the frame. Returns null unless it is valid, and has a permitted size. */
async function decompress(frame: Buffer, expectedBytes: number): Promise<Buffer | null> {
  const options = { maxOutputLength: MAX_BLOCK_BYTES, chunkSize: Math.max(expectedBytes + 1, constants.Z_MIN_CHUNK) };
  // The caller reports the chunk as damaged.
  const data = await promisify(zstdDecompress)(frame, options).catch(() => null);
  if (data !== null) freeBuffer(frame);
  return data;
}

/** For a caller of `readChunk` that can continue with another file of the chunk. */
export function unlessArchived(error: unknown): ArchivedError {
  if (error instanceof ArchivedError) return error;
  throw error;
}

export async function isIntact(target: Target, name: string): Promise<boolean> {
  const read = await readChunk(target, name).catch(unlessArchived);
  if (read === null || !('data' in read)) return false;
  freeBuffer(read.data);
  return true;
}

export const missingChunk = (hash: string) => `${chunkKey(hash)}.* is missing`;

export const wrongLength = (hash: string) => `${chunkKey(hash)}.* does not have the length that the manifest requires`;
