/** Limits the unpacked size of an untrusted image. */
import type { ImageSink } from './copy.ts';

/** Data is counted in whole blocks, because a single byte can occupy one. */
const BLOCK_BYTES = 4 << 20;

export interface UnpackLimit {
  /** Maximum length, including zeros. */
  readonly lengthBytes: number;
  /** Maximum total size of the blocks that are not all zeros. */
  readonly dataBytes: number;
  readonly exceeded: () => Error;
}

/** Wraps a sink, and fails before it forwards the first write that exceeds the limit. */
export function limitedSink(sink: ImageSink, { lengthBytes, dataBytes, exceeded }: UnpackLimit): ImageSink {
  const blocks = new Set<number>();
  return {
    ...sink,
    async write(offset, data) {
      const end = offset + data.byteLength;
      for (let index = Math.floor(offset / BLOCK_BYTES); index * BLOCK_BYTES < end; index++) blocks.add(index);
      if (end > lengthBytes || blocks.size * BLOCK_BYTES > dataBytes) throw exceeded();
      await sink.write(offset, data);
    },
    async zero(offset, length) {
      if (offset + length > lengthBytes) throw exceeded();
      await sink.zero(offset, length);
    },
  };
}
