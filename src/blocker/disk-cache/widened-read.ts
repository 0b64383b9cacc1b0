/** A read of the whole chunks around unaligned ranges, because the disk cache keeps no parts of chunks. */
import { BufferPool } from '../../base/index.ts';
import { CHUNK_BYTES } from '../chunk-table.ts';
import type { ObjectRange } from '../store.ts';

const MAX_FREE_BYTES = 4 << 20;
const buffers = new BufferPool(MAX_FREE_BYTES);

export function isAligned({ offset, bytes }: ObjectRange): boolean {
  return offset % CHUNK_BYTES === 0 && bytes.byteLength % CHUNK_BYTES === 0;
}

/** Returns ranges of whole chunks, with buffers of their own. Ranges that share a chunk become one. */
export function widen(ranges: readonly ObjectRange[]): ObjectRange[] {
  const extents: { start: number; end: number }[] = [];
  for (const { offset, bytes } of ranges) {
    const start = offset - (offset % CHUNK_BYTES);
    const end = Math.ceil((offset + bytes.byteLength) / CHUNK_BYTES) * CHUNK_BYTES;
    const last = extents.at(-1);
    if (last !== undefined && last.end > start) last.end = end;
    else extents.push({ start, end });
  }
  return extents.map(({ start, end }) => ({ offset: start, bytes: buffers.take(end - start) }));
}

/** Fills `ranges` from the result of `widen` for them. */
export function narrow(widened: readonly ObjectRange[], ranges: readonly ObjectRange[]): void {
  let place = 0;
  for (const { offset, bytes } of ranges) {
    if (offset >= widened[place]!.offset + widened[place]!.bytes.byteLength) place++;
    const at = offset - widened[place]!.offset;
    bytes.set(widened[place]!.bytes.subarray(at, at + bytes.byteLength));
  }
}

export function releaseWidened(widened: readonly ObjectRange[]): void {
  for (const { bytes } of widened) buffers.release(bytes);
}
