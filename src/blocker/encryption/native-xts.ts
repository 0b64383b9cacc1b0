/** Loads the optional native cipher (`native/xts.c`), and selects between it and the portable one. */
import { describeAddonError, installation, loadAddon } from '../../base/index.ts';
import { portableCipher, type SectorCipher } from './xts.ts';

/** Throws for invalid arguments. */
type Transform = (key: Uint8Array, index: number, offset: number, from: Uint8Array, into: Uint8Array) => void;

export interface CipherSelection {
  readonly cipher: SectorCipher;
  /** Why the slow, portable cipher is used. Null for the native one. */
  readonly fallbackReason: string | null;
}

let installed: CipherSelection | undefined;

/** Selects the cipher of this installation, once in each thread. */
export function installedCipher(): CipherSelection {
  installed ??= selectCipher(installation().directory);
  return installed;
}

export function selectCipher(directory: string): CipherSelection {
  try {
    return { cipher: loadNativeCipher(directory), fallbackReason: null };
  } catch (error) {
    return { cipher: portableCipher, fallbackReason: describeAddonError(error) };
  }
}

function loadNativeCipher(directory: string): SectorCipher {
  const { encrypt, decrypt } = loadAddon<Record<'encrypt' | 'decrypt', Transform>>(
    directory,
    'src/blocker/encryption/native/xts.c',
    'build/archipelago_xts.node',
  );
  const cipher: SectorCipher = {
    encryptSectors: ({ key, index }, offset, plaintext, into) => encrypt(key, index, offset, plaintext, into),
    decryptSectors: ({ key, index }, offset, bytes) => decrypt(key, index, offset, bytes, bytes),
  };
  if (!transformSample(cipher).equals(transformSample(portableCipher)))
    throw new Error('the native cipher fails its self-test');
  return cipher;
}

/**
 * The addon is compiled without the headers of the OpenSSL that it runs with, and XTS would not detect wrong output.
 * The sample starts inside a unit, and ends inside a later one.
 */
function transformSample(cipher: SectorCipher): Buffer {
  const object = { key: Uint8Array.from({ length: 64 }, (_, at) => at), index: 2 ** 32 + 1 };
  const [encrypted, decrypted] = [Buffer.alloc(8192, 'sample'), Buffer.alloc(8192, 'sample').fill(0, 512, 1024)];
  cipher.encryptSectors(object, 512, encrypted, encrypted);
  cipher.decryptSectors(object, 512, decrypted);
  return Buffer.concat([encrypted, decrypted]);
}
