/** Lists the chunk files of a target, a shard or a hash. All other files are skipped. */
import { collect, forEachBounded } from '../../base/index.ts';
import { hasCode } from '../target/errors.ts';
import { CHUNKS } from '../target/format.ts';
import type { Target } from '../target/target.ts';
import type { FileStatus } from '../target/transport.ts';
import { CHUNK_NAME, type ChunkFile, chunkKey, shardOf } from './chunks.ts';

/** The entries in one response of an S3 server. */
export const PAGE_ENTRIES = 1000;
const NAME_LENGTH = 81;
const SHARDS = Array.from({ length: 256 }, (_, shard) => shardOf(shard.toString(16).padStart(2, '0')));
const PARALLEL_SHARDS = 8;

const fileOf = (name: string, status: FileStatus | null): ChunkFile => ({
  name,
  sizeBytes: status?.sizeBytes ?? null,
  isArchived: status?.isArchived,
});

export async function* listChunks(target: Target, directory = CHUNKS, prefix?: string): AsyncIterable<ChunkFile> {
  for await (const { key, stat } of target.list(directory, prefix)) {
    const name = key.slice(-NAME_LENGTH);
    if (!CHUNK_NAME.test(name) || key !== chunkKey(name)) continue;
    // In a directory, each size would cost a system call.
    yield fileOf(name, target.listsByPrefix ? await stat() : null);
  }
}

export const listCopies = (target: Target, hash: string) => collect(listChunks(target, shardOf(hash), hash));

/** The size stays null if the file is missing, or if the target has lost it. */
export async function withStatus(target: Target, file: ChunkFile): Promise<ChunkFile> {
  try {
    return file.sizeBytes === null ? fileOf(file.name, await target.stat(chunkKey(file.name))) : file;
  } catch (error) {
    if (hasCode(error, 'io-error')) return file;
    throw error;
  }
}

/** Returns the position of a hash among all hashes, from 0 to below 1. */
export const positionOf = (hash: string) => Number.parseInt(hash.slice(0, 8), 16) / 2 ** 32;

/**
 * Lists one page. Returns all files if they fit, or else an estimate of their number from the range that the page
 * covers. The estimate is too low if the server does not sort its listings, which only costs time.
 */
export async function sampleChunks(target: Target): Promise<ChunkFile[] | number> {
  const files: ChunkFile[] = [];
  for await (const file of listChunks(target))
    if (files.push(file) === PAGE_ENTRIES) return PAGE_ENTRIES / Math.max(...files.map(({ name }) => positionOf(name)));
  return files;
}

/** Passes all files to `use`, in concurrent groups. All copies of a chunk are in one group. */
export async function scanChunks(target: Target, use: (files: ChunkFile[]) => Promise<void>): Promise<void> {
  const sample = await sampleChunks(target);
  if (typeof sample !== 'number') return use(sample);
  await forEachBounded(SHARDS, PARALLEL_SHARDS, async (shard) => use(await collect(listChunks(target, shard))));
}
