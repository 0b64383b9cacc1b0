/** Signatures by GnuPG. The private key stays with its agent: no code of the release reads it. */
import { spawnSync } from 'node:child_process';
import { run } from '../package/tools.ts';

/** The public key, beside the files of the release and in its APT repository. */
export const KEY_FILE = 'archipelago.asc';

const signer = (fingerprint: string) => ['--batch', '--armor', '--digest-algo=SHA512', `--local-user=${fingerprint}`];

/** Returns the key's fingerprint. The test signature also asks for a passphrase before the long work. */
export function findSigningKey(id: string): string {
  const { stdout } = spawnSync('gpg', ['--batch', '--with-colons', '--list-secret-keys', '--', id], {
    encoding: 'utf8',
  });
  const [fingerprint, ...others] = Array.from(stdout.matchAll(/^sec:.*\nfpr:+(\w+):/gm), (match) => match[1]!);
  if (fingerprint === undefined) throw new Error(`GnuPG has no private key '${id}': see \`gpg --list-secret-keys\``);
  if (others.length > 0) throw new Error(`'${id}' matches ${others.length + 1} keys: give a fingerprint`);
  const { status, stderr } = spawnSync('gpg', [...signer(fingerprint), '--detach-sign'], { input: '' });
  if (status !== 0) throw new Error(`the key ${fingerprint} cannot sign: ${stderr.toString().trim()}`);
  return fingerprint;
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
