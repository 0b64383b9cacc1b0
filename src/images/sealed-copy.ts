/**
 * A temporary copy of an image that belongs to an encrypted store. Its file has AES-256-CTR ciphertext under a key that
 * exists only in this process. Each offset is written once, so no key stream is used twice.
 */
import { createCipheriv, createSecretKey, randomBytes } from 'node:crypto';
import type { ImageSink, ImageSource } from './copy.ts';

const CIPHER_BLOCK_BYTES = 16;

export class SealedCopy {
  readonly #key = createSecretKey(randomBytes(32));
  /** The ranges of zeros, in ascending order. They stay holes of the file. */
  private readonly holes: { readonly start: number; end: number }[] = [];

  encrypting(file: ImageSink): ImageSink {
    return {
      ...file,
      sequential: true,
      write: (offset, data) => file.write(offset, this.apply(offset, data)),
      zero: async (offset, length) => {
        const last = this.holes.at(-1);
        if (last?.end === offset) last.end += length;
        else this.holes.push({ start: offset, end: offset + length });
      },
    };
  }

  decrypting(file: ImageSource): ImageSource {
    return {
      ...file,
      read: async (offset, length, into) => {
        const data = this.apply(offset, await file.read(offset, length, into));
        for (let place = this.firstHoleAfter(offset); place < this.holes.length; place++) {
          const { start, end } = this.holes[place]!;
          if (start >= offset + data.length) break;
          data.fill(0, Math.max(0, start - offset), Math.min(data.length, end - offset));
        }
        return data;
      },
    };
  }

  /** Encrypts or decrypts. */
  private apply(offset: number, data: Uint8Array): Buffer {
    const counter = Buffer.alloc(CIPHER_BLOCK_BYTES);
    counter.writeBigUInt64BE(BigInt(Math.floor(offset / CIPHER_BLOCK_BYTES)), 8);
    const cipher = createCipheriv('aes-256-ctr', this.#key, counter);
    cipher.update(Buffer.alloc(offset % CIPHER_BLOCK_BYTES));
    return cipher.update(data);
  }

  /** Returns the place of the first hole that ends after the offset. */
  private firstHoleAfter(offset: number): number {
    let [low, high] = [0, this.holes.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.holes[middle]!.end <= offset) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}
