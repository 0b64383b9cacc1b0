/** Chunk tables: the hash of each chunk of a disk, and their text. */

export const MAX_CHUNKS = 2 ** 21;

export interface Geometry {
  readonly size: number;
  readonly chunkSize: number;
}

/** The hash of each chunk by its index. All other chunks are zeros. */
export type ChunkHashes = Map<number, string>;

/** The last chunk of a volume may be short. */
export function chunkLength({ size, chunkSize }: Geometry, index: number): number {
  return Math.min(chunkSize, size - index * chunkSize);
}

export function totalLength(geometry: Geometry, indexes: Iterable<number>): number {
  let bytes = 0;
  for (const index of indexes) bytes += chunkLength(geometry, index);
  return bytes;
}

const ascending = (numbers: Iterable<number>): number[] => [...Float64Array.from(numbers).sort()];

export function encodeTable(table: ChunkHashes): string {
  return Array.from(ascending(table.keys()), (index) => `${index} ${table.get(index)}\n`).join('');
}

/** Returns the problem if the text is invalid. */
export function decodeTable(content: Buffer, geometry: Geometry): ChunkHashes | string {
  const table: ChunkHashes = new Map();
  const text = content.toString('latin1');
  const line = /(\d{1,11}) [0-9a-f]{64}\n/y;
  for (let previous = -1; line.lastIndex < text.length; ) {
    const index = Number(line.exec(text)?.[1] ?? -1);
    if (index <= previous || chunkLength(geometry, index) <= 0 || table.size === MAX_CHUNKS)
      return `entry ${table.size + 1} of its chunk table is invalid`;
    // A substring would keep the whole text in memory.
    table.set(index, content.toString('latin1', line.lastIndex - 65, line.lastIndex - 1));
    previous = index;
  }
  return table;
}
