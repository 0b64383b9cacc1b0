/**
 * Bytes as a string with a character for each. Such strings compare as the bytes do, are equal where those are, and
 * take a fifth of the memory of an array of their own, of which a table would have one for each name.
 */
export type ByteString = string;

export function toByteString(bytes: Uint8Array): ByteString {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString('latin1');
}

export function toBytes(text: ByteString): Uint8Array {
  return Buffer.from(text, 'latin1');
}

/** Of bytes that are UTF-8. */
export function toText(bytes: ByteString): string {
  return /[\x80-\xff]/.test(bytes) ? Buffer.from(bytes, 'latin1').toString() : bytes;
}
