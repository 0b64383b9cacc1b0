/** SHA256SUMS and its signature. They cover the files at the top of a release, which are its downloads. */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { run } from '../package/tools.ts';
import { exportPublicKey, sign, verify } from './signing.ts';

const CHECKSUMS = 'SHA256SUMS';
const SIGNATURE = `${CHECKSUMS}.asc`;

export function writeChecksums({ directory, fingerprint }: { directory: string; fingerprint: string }): void {
  exportPublicKey(directory, fingerprint);
  writeFileSync(join(directory, CHECKSUMS), run(directory, 'sha256sum', ...readdirSync(directory).sort()));
  sign(directory, fingerprint, 'detach-sign', CHECKSUMS, SIGNATURE);
}

/**
 * Returns the paths of a release's Debian packages. The new repository signs them again, so one of these keys must
 * have signed them before.
 */
export function verifiedPackages(release: string, fingerprints: readonly string[]): string[] {
  try {
    const lines = readFileSync(join(release, CHECKSUMS), 'utf8').match(/^\w{64} {2}[^/\n]+\.deb$/gm) ?? [];
    verify(release, SIGNATURE, CHECKSUMS, fingerprints);
    if (lines.length === 0) throw new Error(`${CHECKSUMS} lists no Debian package`);
    return lines.map((line) => {
      const name = line.slice(66);
      if (run(release, 'sha256sum', '--', name).trim() !== line) throw new Error(`${name} does not match its checksum`);
      return resolve(release, name);
    });
  } catch (error) {
    throw new Error(`cannot keep the release in ${release}: ${(error as Error).message}`);
  }
}
