/**
 * HMAC-SHA256 (RFC 2104) from two calls of `hash`. That takes half the time of `createHmac`, which builds native
 * objects for each key and each message.
 */
import { hash } from 'node:crypto';

const PAD_BYTES = 64;
const DIGEST_BYTES = 32;
const MAX_UTF8_BYTES_PER_CHARACTER = 3;

/** The inner pad and the outer pad, with one character for each byte. A string is the smallest form to cache. */
export type HmacKey = string & { readonly brand: 'HmacKey' };

/** The inputs of the two hashes. A longer message gets its own buffer. */
const INNER = Buffer.alloc(2048);
const OUTER = Buffer.alloc(PAD_BYTES + DIGEST_BYTES);

export function hmacKey(secret: Uint8Array): HmacKey {
  const bytes = secret.byteLength > PAD_BYTES ? hash('sha256', secret, 'buffer') : secret;
  const pads = Buffer.alloc(2 * PAD_BYTES);
  for (let at = 0; at < PAD_BYTES; at++) {
    pads[at] = (bytes[at] ?? 0) ^ 0x36;
    pads[PAD_BYTES + at] = (bytes[at] ?? 0) ^ 0x5c;
  }
  return pads.toString('latin1') as HmacKey;
}

/** Returns the HMAC of the text's UTF-8, in hex. */
export function hmac(key: HmacKey, text: string): string {
  const maxBytes = PAD_BYTES + MAX_UTF8_BYTES_PER_CHARACTER * text.length;
  const inner = maxBytes <= INNER.byteLength ? INNER : Buffer.alloc(maxBytes);
  inner.write(key, 0, PAD_BYTES, 'latin1');
  const end = PAD_BYTES + inner.write(text, PAD_BYTES);
  OUTER.write(key.slice(PAD_BYTES) + hash('sha256', inner.subarray(0, end), 'binary'), 'latin1');
  return hash('sha256', OUTER);
}
