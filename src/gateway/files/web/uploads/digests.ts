/** Reads a file block by block, and computes what its upload needs. */
import { md5 } from '@noble/hashes/legacy.js';
import { sha256 } from '@noble/hashes/sha2.js';
import { bytesToHex } from '@noble/hashes/utils.js';
import { BLOCK_BYTES, blockLength, countBlocks, type Hashmap, trimZeros } from '../../../../object-client/blocks.ts';
import { SIGNATURE_BYTES } from '../../../../object-client/sync/metadata.ts';

export interface Digests extends Hashmap {
  /** The length of each block without its trailing zeros. */
  readonly lengths: readonly number[];
  readonly md5: string;
  /** The first bytes, in hex. */
  readonly signature: string;
}

export interface DigestRequest {
  readonly file: Blob;
  /** For a browser that does not report a change of the file. Two equal passes show that it had this content. */
  readonly readsTwice: boolean;
}

/** Returns null if the file has changed or is unreadable. */
export async function digestFile(
  { file, readsTwice }: DigestRequest,
  onProgress: (fraction: number) => void,
): Promise<Digests | null> {
  if (!readsTwice) return readDigests(file, onProgress);
  const first = await readDigests(file, (fraction) => onProgress(fraction / 2));
  // A failed read counts as a change.
  const isSame =
    first && (await hasContent(file, first, (fraction) => onProgress((1 + fraction) / 2)).catch(() => false));
  return isSame ? first : null;
}

/** Reads the file as a stream, because Firefox ends its slices at the old size of a file that has grown. */
async function hasContent(file: Blob, { bytes, hashes }: Hashmap, onProgress: (fraction: number) => void) {
  const reader = file.stream().getReader();
  const buffer = new Uint8Array(blockLength(bytes, 0));
  let rest: Uint8Array | undefined = new Uint8Array(0);
  try {
    for (const [index, hash] of hashes.entries()) {
      const block = buffer.subarray(0, blockLength(bytes, index));
      for (let filled = 0; filled < block.length; ) {
        if (rest.length === 0) rest = (await reader.read()).value;
        if (rest === undefined) return false;
        const length: number = Math.min(rest.length, block.length - filled);
        block.set(rest.subarray(0, length), filled);
        rest = rest.subarray(length);
        filled += length;
      }
      if (bytesToHex(await hashBytes(block.subarray(0, trimZeros(block).length))) !== hash) return false;
      onProgress((index + 1) / hashes.length);
    }
    return rest.length === 0 && (await reader.read()).done;
  } finally {
    await reader.cancel();
  }
}

async function readDigests(file: Blob, onProgress: (fraction: number) => void) {
  const count = countBlocks(file.size);
  const whole = md5.create();
  const digests = { bytes: file.size, hashes: [] as string[], lengths: [] as number[], signature: '' };
  let next = readRange(file, 0, BLOCK_BYTES);
  for (let index = 0; index < count; index++) {
    const block = await next;
    if (block === null) return null;
    if (index + 1 < count) next = readRange(file, (index + 1) * BLOCK_BYTES, BLOCK_BYTES);
    if (index === 0) digests.signature = bytesToHex(block.subarray(0, SIGNATURE_BYTES));
    const { length } = trimZeros(block);
    whole.update(block);
    digests.lengths.push(length);
    digests.hashes.push(bytesToHex(await hashBytes(block.subarray(0, length))));
    onProgress((index + 1) / count);
  }
  return (await next) && { ...digests, md5: bytesToHex(whole.digest()) };
}

/** Returns null if the file has changed or is unreadable. */
export async function readRange(file: Blob, start: number, length: number): Promise<Uint8Array<ArrayBuffer> | null> {
  const range = file.slice(start, start + length);
  // Browsers give the same error for both causes.
  const bytes = await range.arrayBuffer().catch(() => null);
  return bytes?.byteLength === range.size ? new Uint8Array(bytes) : null;
}

/** Browsers offer their own, faster SHA-256 only on HTTPS and loopback. */
async function hashBytes(bytes: Uint8Array<ArrayBuffer>): Promise<Uint8Array> {
  return crypto.subtle ? new Uint8Array(await crypto.subtle.digest('SHA-256', bytes)) : sha256(bytes);
}
