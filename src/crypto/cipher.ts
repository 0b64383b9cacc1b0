/**
 * Authenticated encryption of one file. Each file has its own key, which depends on a random salt, the length and the
 * name. Its segments are authenticated separately, so a reader can stop early.
 */
import {
  createCipheriv,
  createDecipheriv,
  createHmac,
  createSecretKey,
  type KeyObject,
  randomFillSync,
} from 'node:crypto';
import { freeBuffer } from '../base/index.ts';

export const CIPHER = 'aes-256-gcm';
const MAGIC = Buffer.from('ARC2');
/** The magic number, the content's length as a 32-bit big-endian integer, and 24 bytes of salt. */
const HEADER_BYTES = 32;
const SALT_OFFSET = 8;
const TAG_BYTES = 16;
/** Short, because a listing reads only the header of each manifest. */
const FIRST_SEGMENT_BYTES = 4096;
const SEGMENT_BYTES = 256 * 1024;

const segmentCount = (bytes: number) => 1 + Math.ceil((bytes - FIRST_SEGMENT_BYTES) / SEGMENT_BYTES);
const segmentStart = (index: number) => (index === 0 ? 0 : FIRST_SEGMENT_BYTES + (index - 1) * SEGMENT_BYTES);

export const encryptedSize = (bytes: number) => HEADER_BYTES + bytes + TAG_BYTES * segmentCount(bytes);

/** Returns how much of a file `decrypt` needs for `maxBytes` of content. The extra byte reveals appended data. */
export const prefixSize = (maxBytes: number) => encryptedSize(segmentStart(segmentCount(maxBytes))) + 1;

export const looksEncrypted = (file: Buffer) => MAGIC.equals(file.subarray(0, MAGIC.length));

/** The salt is random by default. A given one must never recur with the same name and other content. */
export function encrypt(key: KeyObject, name: string, content: Uint8Array, salt?: Buffer): Buffer {
  const file = Buffer.allocUnsafe(encryptedSize(content.length));
  file.writeUInt32BE(content.length, MAGIC.copy(file));
  if (salt === undefined) randomFillSync(file, SALT_OFFSET, HEADER_BYTES - SALT_OFFSET);
  else file.fill(salt, SALT_OFFSET, HEADER_BYTES);
  const fileKey = deriveFileKey(key, file, name);
  for (let index = 0, offset = HEADER_BYTES; offset < file.length; index++) {
    const cipher = createCipheriv(CIPHER, fileKey, nonceOf(index));
    offset += move(cipher.update(content.subarray(segmentStart(index), segmentStart(index + 1))), file, offset);
    cipher.final();
    offset += cipher.getAuthTag().copy(file, offset);
  }
  return file;
}

/**
 * Returns at most the first `maxBytes` of the content, given at most the first `prefixSize(maxBytes)` of the file.
 * Returns null if they fail their authentication. `output` may be the file itself, which is then lost in any case.
 */
export function decrypt(key: KeyObject, name: string, file: Buffer, maxBytes: number, output?: Buffer): Buffer | null {
  if (file.length < HEADER_BYTES) return null;
  const contentBytes = file.readUInt32BE(MAGIC.length);
  if (file.length !== Math.min(encryptedSize(contentBytes), prefixSize(maxBytes))) return null;
  const length = Math.min(contentBytes, maxBytes);
  const content = output?.subarray(0, length) ?? Buffer.allocUnsafe(length);
  const fileKey = deriveFileKey(key, file, name);
  for (let index = 0, offset = HEADER_BYTES; index < segmentCount(content.length); index++) {
    const end = encryptedSize(Math.min(contentBytes, segmentStart(index + 1)));
    const decipher = createDecipheriv(CIPHER, fileKey, nonceOf(index), { authTagLength: TAG_BYTES });
    decipher.setAuthTag(file.subarray(end - TAG_BYTES, end));
    move(decipher.update(file.subarray(offset, end - TAG_BYTES)), content, segmentStart(index));
    try {
      decipher.final();
    } catch {
      // The tag does not match.
      return null;
    }
    offset = end;
  }
  return content;
}

/** Ignores the tags and the file's length. A wrong byte in a segment gives one wrong byte in the result. */
export function decryptUnauthenticated(key: KeyObject, name: string, file: Buffer): Buffer {
  if (file.length < HEADER_BYTES) return Buffer.alloc(0);
  const fileKey = deriveFileKey(key, Buffer.concat([MAGIC, file.subarray(MAGIC.length, HEADER_BYTES)]), name);
  const segments: Buffer[] = [];
  for (let index = 0, offset = HEADER_BYTES; offset < file.length; index++) {
    const end = encryptedSize(segmentStart(index + 1));
    segments.push(createDecipheriv(CIPHER, fileKey, nonceOf(index)).update(file.subarray(offset, end - TAG_BYTES)));
    offset = end;
  }
  return Buffer.concat(segments).subarray(0, file.readUInt32BE(MAGIC.length));
}

/** Returns the number of bytes. */
function move(output: Buffer, destination: Buffer, offset: number): number {
  const bytes = output.copy(destination, offset);
  freeBuffer(output);
  return bytes;
}

function deriveFileKey(key: KeyObject, file: Buffer, name: string): KeyObject {
  return createSecretKey(createHmac('sha256', key).update(file.subarray(0, HEADER_BYTES)).update(name).digest());
}

function nonceOf(segment: number): Buffer {
  const nonce = Buffer.alloc(12);
  nonce.writeUInt32BE(segment, 8);
  return nonce;
}
