/** Reads the data of backups. */
import { ArchipelagoError, forEachBounded } from '../../base/index.ts';
import { freeBuffer } from '../buffers.ts';
import { ChunkReader } from '../chunks/reader.ts';
import type { TargetContext } from '../context.ts';
import { type ChunkHashes, chunkLength, type Geometry, type Manifest, readHeader, readManifest } from '../manifest.ts';
import { noSuchBackup } from '../target/errors.ts';
import type { Target } from '../target/target.ts';

/** A manifest, or the equivalent of an object, which has no id and whose last chunk is padded. */
export interface StoredDisk extends Pick<Manifest, 'salvaged'> {
  readonly header: Geometry & { readonly id?: string };
  readonly table: ChunkHashes;
}

export async function requireManifest(target: Target, id: string): Promise<Manifest> {
  const manifest = await readManifest(target, id);
  if (manifest === null) throw noSuchBackup(target, id);
  return manifest;
}

/**
 * Passes each chunk to `write` after verifying it, in any order. A chunk without an intact file goes to `onLoss`, or
 * else fails the call. An unavailable target always fails it. The data is valid until `write` resolves.
 */
export async function readBackup(
  { header, table }: StoredDisk,
  context: TargetContext,
  write: (offsetBytes: number, data: Uint8Array) => Promise<void>,
  onLoss?: (index: number, problem: string) => void,
): Promise<void> {
  const { target, signal } = context;
  const reader = new ChunkReader(context, table.size);
  await forEachBounded(table, await reader.parallelReads(header.chunkSize), async ([index, hash]) => {
    signal.throwIfAborted();
    const offset = index * header.chunkSize;
    const length = chunkLength(header, index);
    const data = await reader.read(hash, header.id === undefined ? header.chunkSize : length);
    if (typeof data !== 'string') return write(offset, data.subarray(0, length)).then(() => freeBuffer(data));
    await expectPresent(target, header.id);
    const problem = `${data} (offset ${offset})`;
    if (onLoss !== undefined) return onLoss(index, problem);
    throw new ArchipelagoError('corrupt', `cannot restore backup ${header.id} from ${target.name}: ${problem}`, {
      hint: '`archipelago backup verify` shows which backups are intact; --i-accept-loss restores the rest of this one',
    });
  });
}

/** In a target that was unmounted, and in a removed backup, all chunks appear to be lost. */
async function expectPresent(target: Target, id: string | undefined): Promise<void> {
  if (id !== undefined && (await readHeader(target, id)) !== null) return;
  if ((await target.identity.read()) === null)
    throw new ArchipelagoError('unavailable', `the target ${target.name} has disappeared during the restore`, {
      hint: 'check that its file system is mounted, and repeat the restore',
    });
  if (id !== undefined)
    throw new ArchipelagoError('not-found', `backup ${id} was removed from ${target.name} during the restore`);
}

/** A range whose length is a power of two, and divides its offset. */
export interface Window {
  readonly offset: number;
  readonly length: number;
}

function chunksIn({ header: { chunkSize }, table }: StoredDisk, { offset, length }: Window): [number, string][] {
  const chunks: [number, string][] = [];
  for (let index = Math.floor(offset / chunkSize); index * chunkSize < offset + length; index++)
    if (table.has(index)) chunks.push([index, table.get(index)!]);
  return chunks;
}

/** Disks with the same key have the same data in the window. The key of a hole is empty. */
export const windowKey = (disk: StoredDisk, window: Window) => chunksIn(disk, window).join();

/** Lost chunks read as zeros, so the result may serve only as a guess. */
export async function readWindow(disk: StoredDisk, window: Window, reader: ChunkReader): Promise<Buffer> {
  const result = Buffer.alloc(window.length);
  for (const [index, hash] of chunksIn(disk, window)) {
    const data = await reader.read(hash, chunkLength(disk.header, index));
    const shift = index * disk.header.chunkSize - window.offset;
    if (typeof data !== 'string') data.subarray(Math.max(0, -shift)).copy(result, Math.max(0, shift));
  }
  return result;
}

/** Returns, for each window of this length, the number of disks that have a chunk which starts in it. */
export function countWindows(disks: readonly StoredDisk[], length: number): Map<number, number> {
  const counts = new Map<number, number>();
  for (const { header, table } of disks)
    for (const window of new Set(Array.from(table.keys(), (index) => Math.floor((index * header.chunkSize) / length))))
      counts.set(window, (counts.get(window) ?? 0) + 1);
  return counts;
}

/** Returns at most `count` evenly spaced items. */
export function sampleOf<Item>(items: readonly Item[], count: number): Item[] {
  const length = Math.min(count, items.length);
  return Array.from({ length }, (_, place) => items[Math.floor(((place + 0.5) * items.length) / length)]!);
}
