/**
 * The previous release, checked out from the git history with its own locked packages, for mixed-version and rollback
 * tests. Older releases exist only as data, in `test/releases`.
 */
import { existsSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { run, runToEnd } from './programs.ts';

const VERSION = '0.7.0';
const COMMIT = 'e8371552521b5a753697879428ecdcc6733f4658';
/** The feature level that the previous release has introduced. */
export const PREVIOUS_LEVEL = 7;

const ROOT = resolve(import.meta.dirname, '../..');
/** Git ignores this directory, so the release is installed once per checkout. */
const PLACE = join(ROOT, 'build/released');

export const previousLauncher = async () => join(await previousRelease(), 'bin/archipelago.js');

/** Returns the root directory of the previous release. */
export async function previousRelease(): Promise<string> {
  const folder = join(PLACE, VERSION);
  if (existsSync(folder)) return folder;
  mkdirSync(PLACE, { recursive: true });
  // The directory gets its final name only when it is complete.
  const unfinished = mkdtempSync(join(PLACE, 'unfinished-'));
  try {
    const archive = join(unfinished, 'archive.tar');
    await run('git', ['archive', `--output=${archive}`, COMMIT], { directory: ROOT });
    await run('tar', ['-xf', archive], { directory: unfinished });
    rmSync(archive);
    await installPackages(unfinished);
    renameSync(unfinished, folder);
  } catch (error) {
    // Another test file may have finished it first.
    if (!existsSync(folder)) throw error;
  } finally {
    rmSync(unfinished, { recursive: true, force: true });
  }
  return folder;
}

async function installPackages(directory: string): Promise<void> {
  // Unlike a symbolic link, hard links keep their content when this checkout installs other versions.
  if (lockedPackages(directory) === lockedPackages(ROOT)) {
    const { status } = await runToEnd('cp', ['--archive', '--link', join(ROOT, 'node_modules'), directory]);
    if (status === 0) return;
  }
  // The native packages are prebuilt, and these tests do not need the `rados` store.
  await run('npm', ['ci', '--omit=dev', '--ignore-scripts', '--prefer-offline', '--no-audit', '--no-fund'], {
    directory,
  });
}

/** Returns the entries of the lock file, without that of the project itself. */
function lockedPackages(directory: string): string {
  const { packages } = JSON.parse(readFileSync(join(directory, 'package-lock.json'), 'utf8'));
  return JSON.stringify({ ...packages, '': null });
}
