/**
 * Chunk files. A file is named `HASH.TAG`, and no name is ever written again after its deletion. A late deletion by a
 * paused prune therefore cannot hit a newer copy of the same chunk.
 */
import { promisify } from 'node:util';
import { constants, zstdCompress, zstdDecompress } from 'node:zlib';
import { MAX_BLOCK_BYTES } from '../base/index.ts';
import { hasCode } from './target/errors.ts';
import { CHUNKS, readTargetId, sha256 } from './target/format.ts';
import type { FileEntry, Target } from './target/target.ts';

export const CHUNK_NAME = /^[0-9a-f]{64}\.[0-9a-f]{16}$/;
const HASH_LENGTH = 64;
const NAME_LENGTH = 81;
const COMPRESSION = { [constants.ZSTD_c_compressionLevel]: 3 };

export const hashOf = (name: string) => name.slice(0, HASH_LENGTH);
export const tagOf = (name: string) => name.slice(HASH_LENGTH + 1);
export const shardOf = (hash: string) => `${CHUNKS}/${hash.slice(0, 2)}`;
export const chunkKey = (name: string) => `${shardOf(name)}/${name}`;

/** Incompressible data grows a little. */
const maxFileBytes = (lengthBytes: number) => lengthBytes + (lengthBytes >> 7) + 1024;

/** Returns the size of the file. */
export async function writeChunk(target: Target, name: string, data: Uint8Array): Promise<number> {
  const content = await promisify(zstdCompress)(data, { params: COMPRESSION, chunkSize: maxFileBytes(data.length) });
  await target.write(chunkKey(name), content);
  return content.length;
}

export type ChunkRead = { readonly fileBytes: number } & ({ readonly data: Buffer } | { readonly problem: string });

/**
 * Reads and verifies a chunk file, or returns null if it is missing. `expectedBytes` only sizes a buffer, so that a
 * wrong manifest cannot make an intact file appear damaged.
 */
export async function readChunk(target: Target, name: string, expectedBytes: number): Promise<ChunkRead | null> {
  const key = chunkKey(name);
  let content: Buffer | null;
  try {
    content = await target.read(key, maxFileBytes(MAX_BLOCK_BYTES));
  } catch (error) {
    if (!hasCode(error, 'io-error', 'unavailable')) throw error;
    // An S3 server reports an object that it has lost like an outage. In a real outage, this read fails too.
    await readTargetId(target);
    return { fileBytes: 0, problem: `${key} is unreadable: ${error.message}` };
  }
  if (content === null) return null;
  const fileBytes = content.length;
  const options = { maxOutputLength: MAX_BLOCK_BYTES, chunkSize: expectedBytes + 1 };
  // Every failure means that the file is not a valid frame of a permitted size.
  const data = await promisify(zstdDecompress)(content, options).catch(() => null);
  if (data === null) return { fileBytes, problem: `${key} is damaged: it cannot be decompressed` };
  if (sha256(data) !== hashOf(name)) return { fileBytes, problem: `${key} is damaged: it fails its checksum` };
  return { fileBytes, data };
}

export const missingChunk = (hash: string) => `${chunkKey(hash)}.* is missing`;

export const wrongLength = (hash: string) => `${chunkKey(hash)}.* does not have the length that the manifest requires`;

/** Yields the chunk files of the target or of one shard, and skips all other files. */
export async function* listChunks(target: Target, directory = CHUNKS): AsyncIterable<FileEntry & { name: string }> {
  for await (const entry of target.list(directory)) {
    const name = entry.key.slice(-NAME_LENGTH);
    if (CHUNK_NAME.test(name) && entry.key === chunkKey(name)) yield { ...entry, name };
  }
}

/** Finds the files of a chunk. Each shard is listed once, when it is first needed. */
export class ChunkIndex {
  private readonly target: Target;
  /** The sorted names of each shard in one buffer, which needs far less memory than a map. */
  private readonly shards = new Map<string, Promise<Buffer>>();

  constructor(target: Target) {
    this.target = target;
  }

  async copiesOf(hash: string): Promise<string[]> {
    const shard = shardOf(hash);
    if (!this.shards.has(shard)) this.shards.set(shard, this.load(shard));
    const names = await this.shards.get(shard)!;
    const nameAt = (place: number) => names.toString('latin1', place * NAME_LENGTH, (place + 1) * NAME_LENGTH);
    let low = 0;
    for (let high = names.length / NAME_LENGTH; low < high; ) {
      const middle = (low + high) >>> 1;
      if (nameAt(middle) < hash) low = middle + 1;
      else high = middle;
    }
    const copies: string[] = [];
    while (nameAt(low).startsWith(hash)) copies.push(nameAt(low++));
    return copies;
  }

  private async load(shard: string): Promise<Buffer> {
    const names: string[] = [];
    for await (const { name } of listChunks(this.target, shard)) names.push(name);
    return Buffer.from(names.sort().join(''), 'latin1');
  }
}
