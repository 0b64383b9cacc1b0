/**
 * Earlier versions, checked out from the git history with their own locked packages, for mixed-version and downgrade
 * tests.
 */
import { existsSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { run, runToEnd } from './programs.ts';

/** The version of each feature level, starting at 1. */
const EARLIER = [
  { version: '0.1.0', commit: '65dc588c65a23ab88c747825fdcafc48e7ca05a0' },
  { version: '0.2.0', commit: '59e6b8d3cca2773553f36f15982299550c2012f2' },
  { version: '0.3.0', commit: '50a6b2f87f6351ec33470693b7073b85a2b0e66c' },
  { version: '0.4.0', commit: 'f72f27c8b6967d64e2c0b999176d99c3c574564c' },
  { version: '0.5.0', commit: '1ebcecc5a91624749fbe596b813afd5ae6c4c8dc' },
  { version: '0.6.0', commit: '8542c51fda95cef59a09ac466f8805a49ac4cf5a' },
  { version: '0.7.0', commit: 'e8371552521b5a753697879428ecdcc6733f4658' },
] as const;

export type EarlierLevel = 1 | 2 | 3 | 4 | 5 | 6 | 7;
/** The level of the latest release. */
export const PREVIOUS_LEVEL = EARLIER.length;

const ROOT = resolve(import.meta.dirname, '../..');
/** Git ignores this directory, so each version is installed once per checkout. */
const PLACE = join(ROOT, 'build/released');

/** Returns true if the launcher belongs to the latest release. */
export function isPreviousLauncher(launcher: string): boolean {
  return launcher.startsWith(join(PLACE, EARLIER.at(-1)!.version, '/'));
}

/** Returns the root directory of the version that introduced a feature level. */
export async function earlierVersion(level: EarlierLevel): Promise<string> {
  const { version, commit } = EARLIER[level - 1] as (typeof EARLIER)[number];
  const folder = join(PLACE, version);
  if (existsSync(folder)) return folder;
  mkdirSync(PLACE, { recursive: true });
  // The directory gets its final name only when it is complete.
  const unfinished = mkdtempSync(join(PLACE, 'unfinished-'));
  try {
    const archive = join(unfinished, 'archive.tar');
    await run('git', ['archive', `--output=${archive}`, commit], { directory: ROOT });
    await run('tar', ['-xf', archive], { directory: unfinished });
    rmSync(archive);
    await installPackages(unfinished);
    renameSync(unfinished, folder);
  } catch (error) {
    // Another test file may have finished the same version first.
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
