/**
 * Zstandard stores incompressible data in raw blocks (RFC 8878). Joining them in place saves two copies, their buffers
 * and a turn in the thread pool.
 */

const MAGIC = 0xfd2f_b528;
/** By descriptor, the size field of a frame with a single segment, no dictionary and no checksum. */
const SIZE_FIELDS = new Map([
  [0x60, { bytes: 2, offset: 256 }],
  [0xa0, { bytes: 4, offset: 0 }],
]);
const SIZE_OFFSET = 5;
const BLOCK_HEADER_BYTES = 3;
const BLOCK_BYTES = 128 * 1024;

/** Overwrites a frame of full raw blocks with its content. Leaves anything else unchanged, and returns null. */
export function unpackRawFrame(frame: Buffer): Buffer | null {
  const field = SIZE_FIELDS.get(frame[SIZE_OFFSET - 1] ?? 0);
  if (field === undefined || frame.length <= SIZE_OFFSET + field.bytes || frame.readUInt32LE(0) !== MAGIC) return null;
  const contentBytes = frame.readUIntLE(SIZE_OFFSET, field.bytes) + field.offset;
  const blocks = Math.ceil(contentBytes / BLOCK_BYTES);
  if (frame.length !== SIZE_OFFSET + field.bytes + blocks * BLOCK_HEADER_BYTES + contentBytes) return null;
  const start = SIZE_OFFSET + field.bytes + BLOCK_HEADER_BYTES;
  const startOf = (block: number) => start + block * (BLOCK_HEADER_BYTES + BLOCK_BYTES);
  for (let block = 0; block < blocks; block++) {
    // The length, two zero bits for the type, and the flag of the last block.
    const header = (Math.min(BLOCK_BYTES, contentBytes - block * BLOCK_BYTES) << 3) | Number(block === blocks - 1);
    if (frame.readUIntLE(startOf(block) - BLOCK_HEADER_BYTES, BLOCK_HEADER_BYTES) !== header) return null;
  }
  for (let block = 1; block < blocks; block++)
    frame.copyWithin(start + block * BLOCK_BYTES, startOf(block), startOf(block) + BLOCK_BYTES);
  return frame.subarray(start, start + contentBytes);
}
