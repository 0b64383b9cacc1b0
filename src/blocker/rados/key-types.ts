/** The types of Ceph's keys, and the error for a key that librados cannot parse. */
import { ArchipelagoError, ERRNO } from '../../base/index.ts';
import { readKeySource } from './keyring.ts';

/** A key in base64 starts with its type as a little-endian u16, which is 2 for aes256k, and has 44 bytes then. */
const AES256K_KEY = /(?:^|=)[\s"']*Ag[A-D][A-Za-z0-9+/]{56}=/m;

export const CURRENT_LIBRADOS =
  'librados 19.2.6, 20.2.4 or a later release, as docs/guides/stores.md describes under "Keys and librados"';

/** Returns true if that release of librados can read keys of the type aes256k. */
export function readsAes256k(version: string): boolean {
  const [major = 0, minor = 0, patch = 0] = version.split('.').map((part) => Number.parseInt(part, 10));
  const firstPatch = major === 19 ? 6 : 4;
  return major > 20 || (major >= 19 && minor === 2 && patch >= firstPatch);
}

/**
 * Returns the cause of a failed connection if it is the key, and otherwise null. librados reports a keyring that it
 * cannot parse as EIO, even if the fault is in the key of another user. It reports a single key as EINVAL, like a wrong
 * monitor address. Both codes of the result stop a node, because another attempt would fail in the same way.
 */
export function keyError(result: number, confFile: string, user: string, version: string): ArchipelagoError | null {
  if (result !== -ERRNO.EIO && result !== -ERRNO.EINVAL) return null;
  const source = readKeySource(confFile, user);
  if (source === null) return null;
  const library = `librados ${version}`.trim();
  if (AES256K_KEY.test(source.text) && !readsAes256k(version)) {
    return new ArchipelagoError(
      'unsupported-version',
      `${source.file} has a Ceph key of the type aes256k, which this host's ${library} cannot read`,
      { hint: `install ${CURRENT_LIBRADOS}` },
    );
  }
  if (result !== -ERRNO.EIO) return null;
  return new ArchipelagoError('corrupt', `${library} cannot parse Ceph's keyring ${source.file}`, {
    hint: `replace its content with the output of \`ceph auth get client.${user}\`, including the last line break`,
  });
}
