/** The directory `apt` of a release: a flat APT repository, which any web server can serve. */
import { copyFileSync, globSync, mkdirSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { run } from '../package/tools.ts';
import { KEY_FILE, sign } from './signing.ts';

const FIELDS = ['Origin=Archipelago', 'Label=Archipelago'];

export function writeAptRepository(directory: string, fingerprint: string, keptPackages: readonly string[]): void {
  const repository = join(directory, 'apt');
  mkdirSync(repository);
  const own = globSync(['*.deb', KEY_FILE], { cwd: directory }).map((name) => join(directory, name));
  for (const path of [...keptPackages, ...own]) copyFileSync(path, join(repository, basename(path)));
  const index = (...args: string[]) => run(repository, 'apt-ftparchive', '--no-md5', '--no-sha1', ...args, '.');
  // S3 and some other servers refuse a path with `./`.
  writeFileSync(join(repository, 'Packages'), index('packages').replace(/^Filename: \.\//gm, 'Filename: '));
  // Without `Valid-Until`, because only the next release signs the repository again.
  const fields = FIELDS.map((field) => `--option=APT::FTPArchive::Release::${field}`);
  writeFileSync(join(repository, 'Release'), index(...fields, 'release'));
  sign(repository, fingerprint, 'clearsign', 'Release', 'InRelease');
}
