/**
 * Builds the native libraries of an npm installation. The package has no install script (ADR 1), so the first command
 * that may write to the installation runs what `npm ci` runs in a checkout.
 */
import { spawnSync } from 'node:child_process';
import { accessSync, constants, existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

/** Marks a finished attempt. No archive has this file, and npm replaces the whole directory in an upgrade. */
const MARKER = '.native-libraries';

/** A library that cannot be built is skipped. Its first use, or `doctor`, then reports it. */
export function buildNativeLibraries(directory: string): void {
  const marker = join(directory, MARKER);
  if (existsSync(marker)) return;
  try {
    accessSync(directory, constants.W_OK);
    if (process.stderr.isTTY) process.stderr.write('Preparing the native libraries, once for this installation\n');
    const { status } = spawnSync('sh', [join(directory, 'scripts/build-native.sh')], { stdio: 'ignore' });
    if (status === 0) writeFileSync(marker, '');
  } catch {
    // The installation is read-only for this user, or its disk is full. The command may not need the libraries.
  }
}
