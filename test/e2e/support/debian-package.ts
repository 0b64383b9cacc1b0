/** The Debian package of this checkout. */
import { join } from 'node:path';
import { PackageTree } from '../../../scripts/package/tree.ts';
import { run } from './processes.ts';

/** For `requireTools`. */
export const PACKAGE_TOOLS = ['dpkg-deb', 'dpkg-shlibdeps', 'strip', 'g++'];

/** Higher than the version of any checkout. */
export const NEXT_VERSION = '99.0.0';

export const PACKAGE_SCRIPT = join(import.meta.dirname, '../../../scripts/package.ts');

/** Builds it into a directory, and resolves to its path. */
export async function buildPackage(directory: string, version?: string): Promise<string> {
  const args = ['--output', directory, ...(version === undefined ? [] : ['--version', version])];
  return (await run(process.execPath, [PACKAGE_SCRIPT, ...args])).trim();
}

/** Builds a package with only the files that `fill` adds, and resolves to its path. */
export async function buildSmallPackage(
  directory: string,
  name: string,
  version: string,
  fill: (tree: PackageTree) => void,
): Promise<string> {
  const tree = new PackageTree(join(directory, name));
  tree.write(
    'DEBIAN/control',
    `Package: ${name}\nVersion: ${version}\nArchitecture: all\nMaintainer: Tests\nDescription: for tests\n`,
  );
  fill(tree);
  await run('dpkg-deb', ['--root-owner-group', '-Znone', '--build', tree.directory]);
  return `${tree.directory}.deb`;
}
