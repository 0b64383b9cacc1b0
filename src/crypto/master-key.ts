/** The random key of an encrypted target or store. It never changes; the user's key only wraps it. */
import { createHmac, createSecretKey, hkdfSync, type KeyObject, randomBytes, scrypt } from 'node:crypto';
import { hashChunk } from './chunk-hash.ts';
import { decrypt, decryptUnauthenticated, encrypt } from './cipher.ts';

const KEY_BYTES = 32;
const XTS_KEY_BYTES = 64;
const SALT_BYTES = 32;
/** Fixed by the format, so that a target can neither weaken the cost nor exhaust the memory. */
const SCRYPT = { N: 2 ** 15, r: 8, p: 3, maxmem: 64 * 1024 ** 2 };
const WRAPPED_NAME = 'master';
const EXPORT_PREFIX = 'archipelago-master-key-1:';
const EXPORTED = new RegExp(`^${EXPORT_PREFIX}([0-9a-f]{64})$`);

export class MasterKey {
  /** It identifies the key, and is not secret. A backup target uses it as its own id. */
  readonly id: string;
  // Unlike `private` fields, these appear in no log and no JSON.
  readonly #secret: Buffer;
  readonly #fileKey: KeyObject;
  readonly #nameKey: KeyObject;
  readonly #saltKey: KeyObject;

  /** Returns null unless `key` is a result of `export`. */
  static parse(key: Buffer): MasterKey | null {
    const digits = EXPORTED.exec(key.toString('latin1'))?.[1];
    return digits === undefined ? null : new MasterKey(Buffer.from(digits, 'hex'));
  }

  /** Returns null for a wrong key. */
  static async unwrap(wrapped: Buffer, key: Buffer): Promise<MasterKey | null> {
    const wrappingKey = await stretch(key, wrapped.subarray(0, SALT_BYTES));
    // Not in Node's pool, whose memory unrelated buffers share.
    const output = Buffer.alloc(KEY_BYTES);
    const secret = decrypt(wrappingKey, WRAPPED_NAME, wrapped.subarray(SALT_BYTES), KEY_BYTES, output);
    return secret && new MasterKey(secret);
  }

  constructor(secret: Buffer = randomBytes(KEY_BYTES)) {
    this.#secret = secret;
    this.#fileKey = createSecretKey(this.derive('files'));
    this.#nameKey = createSecretKey(this.derive('names'));
    this.#saltKey = createSecretKey(this.derive('salts'));
    this.id = this.derive('id').toString('hex', 0, 8);
  }

  async wrap(key: Buffer): Promise<Buffer> {
    const salt = randomBytes(SALT_BYTES);
    return Buffer.concat([salt, encrypt(await stretch(key, salt), WRAPPED_NAME, this.#secret)]);
  }

  /** Returns the content of a key file that opens the target, whatever the user's key is. */
  export(): Buffer {
    return Buffer.from(EXPORT_PREFIX + this.#secret.toString('hex'));
  }

  /** Returns a chunk's name. */
  hash(data: Uint8Array): Promise<string> {
    return hashChunk(data, this.#nameKey);
  }

  /** Returns the MAC of a key slot, by which a process without the user's key can check it. */
  authenticate(wrapped: Buffer): Buffer {
    return createHmac('sha256', this.derive('slots')).update(wrapped).digest();
  }

  /** Returns the key of the files that a node seals. It opens nothing in the store, so a job process may receive it. */
  deriveNodeKey(): MasterKey {
    return new MasterKey(this.derive('node files'));
  }

  /** Returns the XTS key of the block objects of one generation in a store. */
  blockKey(generation: number): Uint8Array {
    return new Uint8Array(hkdfSync('sha256', this.#secret, '', `blocks ${generation}`, XTS_KEY_BYTES));
  }

  encrypt(name: string, content: Uint8Array): Buffer {
    return encrypt(this.#fileKey, name, content);
  }

  /** The salt is a MAC of the name and the content, as in SIV mode. Equal arguments therefore give equal bytes. */
  encryptRepeatably(name: string, content: Uint8Array): Buffer {
    const salt = createHmac('sha256', this.#saltKey).update(`${name}\0`).update(content).digest();
    return encrypt(this.#fileKey, name, content, salt);
  }

  decrypt(name: string, file: Buffer, maxBytes: number, output?: Buffer): Buffer | null {
    return decrypt(this.#fileKey, name, file, maxBytes, output);
  }

  decryptUnauthenticated(name: string, file: Buffer): Buffer {
    return decryptUnauthenticated(this.#fileKey, name, file);
  }

  private derive(purpose: string) {
    return createHmac('sha256', this.#secret).update(purpose).digest();
  }
}

function stretch(key: Buffer, salt: Buffer): Promise<KeyObject> {
  return new Promise((resolve, reject) => {
    scrypt(key, salt, KEY_BYTES, SCRYPT, (error, derived) =>
      error ? reject(error) : resolve(createSecretKey(derived)),
    );
  });
}
