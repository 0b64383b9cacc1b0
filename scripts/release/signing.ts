/** Signatures by GnuPG. The private key stays with its agent: no code of the release reads it. */
import { spawnSync } from 'node:child_process';
import { run } from '../package/tools.ts';

/** The public key, beside the files of the release and in its APT repository. */
export const KEY_FILE = 'archipelago.asc';

/** Hosts get no updates once their copy of the key has expired. */
const MIN_VALID_DAYS = 90;
/** OpenPGP's number for SHA-1. */
const SHA1 = '2';
/** OpenPGP's numbers for RSA and DSA. */
const [RSA, DSA] = ['1', '17'];
const MIN_RSA_BITS = 2048;

const signer = (fingerprint: string) => ['--batch', '--armor', '--digest-algo=SHA512', `--local-user=${fingerprint}`];

/** Returns the key's fingerprint. The test signature also asks for a passphrase before the long work. */
export function findSigningKey(id: string): string {
  if (id.endsWith('!')) throw new Error(`'${id}' selects a subkey: give the primary key, whose newest subkey signs`);
  const { stdout } = spawnSync('gpg', ['--batch', '--with-colons', '--list-secret-keys', '--', id], {
    encoding: 'utf8',
  });
  const [fingerprint, ...others] = Array.from(stdout.matchAll(/^sec:.*\nfpr:+(\w+):/gm), (match) => match[1]!);
  if (fingerprint === undefined) throw new Error(`GnuPG has no private key '${id}': see \`gpg --list-secret-keys\``);
  if (others.length > 0) throw new Error(`'${id}' matches ${others.length + 1} keys: give a fingerprint`);
  const test = spawnSync('gpg', [...signer(fingerprint), '--status-fd=1', '--detach-sign'], { encoding: 'utf8' });
  if (test.status !== 0) throw new Error(`the key ${fingerprint} cannot sign: ${test.stderr.trim()}`);
  refuseUnfitKey(fingerprint, /SIG_CREATED .* (\w+)$/m.exec(test.stdout)![1]!);
  return fingerprint;
}

/** `signing` is the fingerprint of the key or subkey that signs. GnuPG's doc/DETAILS describes the fields. */
function refuseUnfitKey(primary: string, signing: string): void {
  const listing = run('.', 'gpg', '--batch', '--with-colons', '--list-signatures', primary);
  const rows = listing.split('\n').map((line) => line.split(':'));
  const isOneOf = (id = '', ...fingerprints: string[]) => id !== '' && fingerprints.some((each) => each.endsWith(id));
  for (const [type, , bits, algorithm, id, , expiry, ...rest] of rows) {
    if (type === 'sig' && isOneOf(id, primary) && rest[8] === SHA1)
      throw new Error(`the key ${primary} has a SHA-1 self-signature, which Debian 13 refuses: create a new key`);
    const isUsed = (type === 'pub' || type === 'sub') && isOneOf(id, primary, signing);
    if (isUsed && (algorithm === DSA || (algorithm === RSA && Number(bits) < MIN_RSA_BITS)))
      throw new Error(`the key ${id} is too weak: create one with Ed25519, or RSA of ${MIN_RSA_BITS} bits or more`);
    if (isUsed && expiry && Number(expiry) * 1000 < Date.now() + MIN_VALID_DAYS * 86_400_000)
      throw new Error(`the key ${id} expires within ${MIN_VALID_DAYS} days: see \`gpg --quick-set-expire\``);
  }
}

export function exportPublicKey(directory: string, fingerprint: string): void {
  const options = ['--batch', '--armor', '--export-options=export-minimal', `--output=${KEY_FILE}`];
  run(directory, 'gpg', ...options, '--export', fingerprint);
}

export function sign(
  directory: string,
  fingerprint: string,
  form: 'detach-sign' | 'clearsign',
  file: string,
  output: string,
): void {
  run(directory, 'gpg', ...signer(fingerprint), `--output=${output}`, `--${form}`, file);
}

/** GnuPG alone would accept any key of the keyring, and a revoked one. A key that has since expired still counts. */
export function verify(directory: string, signature: string, file: string, fingerprints: readonly string[]): void {
  const status = run(
    directory,
    'gpg',
    '--batch',
    '--no-auto-key-retrieve',
    '--status-fd=1',
    '--verify',
    signature,
    file,
  );
  const primary = /^\[GNUPG:] VALIDSIG .* (\w+)$/m.exec(status)?.[1] ?? '';
  if (!/^\[GNUPG:] (GOODSIG|EXPKEYSIG) /m.test(status) || /^\[GNUPG:] KEYREVOKED/m.test(status))
    throw new Error(`its key ${primary} is revoked, or its signature has expired`);
  if (!fingerprints.includes(primary))
    throw new Error(`another key has signed it: if you trust that one, add --earlier-key ${primary}`);
}
