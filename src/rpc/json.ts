/** The encoding of parameters and results, for callers that pass them on as bytes. */
import { ArchipelagoError } from '../base/index.ts';

export const toJson = (value: unknown): Uint8Array => Buffer.from(JSON.stringify(value ?? null));

export function fromJson({ buffer, byteOffset, byteLength }: Uint8Array) {
  const text = Buffer.from(buffer, byteOffset, byteLength).toString();
  try {
    return JSON.parse(text) as never;
  } catch {
    // The parser's message quotes the text, which may hold secrets.
    throw new ArchipelagoError('io-error', 'another process sent a message that is not valid JSON');
  }
}
