/**
 * The Noise cipher with less overhead. The default calls the same OpenSSL cipher, but sets empty associated data and
 * imports the key for each message, which costs three times as much as encrypting 4 KiB. The handshake and the key
 * agreement are unchanged.
 */
import { createCipheriv, createDecipheriv, createSecretKey, type KeyObject } from 'node:crypto';
import type { ICryptoInterface } from '@chainsafe/libp2p-noise';
import { asCrypto, defaultCrypto } from '@chainsafe/libp2p-noise/crypto';
import { assert } from '../base/index.ts';
import { freeCipherOutput, InPlacePlaintext, TAG_BYTES } from './noise-socket.ts';

const CIPHER = 'chacha20-poly1305';
const OPTIONS = { authTagLength: TAG_BYTES };
/** Below this size the WebAssembly cipher is faster than a call into OpenSSL. */
const SMALL_BYTES = 512;

/** A connection uses one array per direction as its key for its whole lifetime. */
const keys = new WeakMap<Uint8Array, KeyObject>();

function keyOf(bytes: Uint8Array): KeyObject {
  let key = keys.get(bytes);
  if (key === undefined) {
    key = createSecretKey(bytes);
    keys.set(bytes, key);
  }
  return key;
}

export const noiseCrypto: ICryptoInterface = {
  ...defaultCrypto,

  chaCha20Poly1305Encrypt(plaintext, nonce, associated, key) {
    if (!(plaintext instanceof InPlacePlaintext))
      return defaultCrypto.chaCha20Poly1305Encrypt(plaintext, nonce, associated, key);
    assert(associated.byteLength === 0, 'only the handshake has associated data');
    const length = plaintext.byteLength;
    const message = new Uint8Array(plaintext.buffer, plaintext.byteOffset, length + TAG_BYTES);
    if (length < SMALL_BYTES) {
      const sealed = asCrypto.chaCha20Poly1305Encrypt(message.subarray(0, length), nonce, associated, key);
      message.set(sealed.subarray());
      return message;
    }
    const cipher = createCipheriv(CIPHER, keyOf(key), nonce, OPTIONS);
    const ciphertext = cipher.update(plaintext);
    assert(ciphertext.byteLength === length, 'a stream cipher buffers no data');
    message.set(ciphertext);
    freeCipherOutput(ciphertext);
    cipher.final();
    message.set(cipher.getAuthTag(), length);
    return message;
  },

  /** Always returns a new buffer, although Noise may offer one. */
  chaCha20Poly1305Decrypt(ciphertext, nonce, associated, key) {
    if (ciphertext.byteLength < SMALL_BYTES || associated.byteLength > 0)
      return defaultCrypto.chaCha20Poly1305Decrypt(ciphertext, nonce, associated, key);
    const textBytes = ciphertext.byteLength - TAG_BYTES;
    const decipher = createDecipheriv(CIPHER, keyOf(key), nonce, OPTIONS);
    decipher.setAuthTag(ciphertext.subarray(textBytes));
    const plaintext = decipher.update(ciphertext.subarray(0, textBytes));
    decipher.final();
    return plaintext;
  },
};
