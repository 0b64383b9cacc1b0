/**
 * Bytes as a string with one character per byte. Such strings have the same order and equality as the bytes, and take a
 * fifth of the memory of a separate array, which a table would need for each key.
 */
export type ByteString = string;

export function toByteString(bytes: Uint8Array): ByteString {
  const buffer = bytes instanceof Buffer ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  return buffer.toString('latin1');
}

export function toBytes(text: ByteString): Uint8Array {
  return Buffer.from(text, 'latin1');
}

/** Decodes the bytes as UTF-8. */
export function toText(bytes: ByteString): string {
  return /[\x80-\xff]/.test(bytes) ? Buffer.from(bytes, 'latin1').toString() : bytes;
}
