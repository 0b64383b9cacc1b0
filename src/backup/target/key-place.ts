/** Keeps a new key out of the directory that it protects. */
import { isAbsolute } from 'node:path';
import { ArchipelagoError, isInsideDirectory } from '../../base/index.ts';

/** `location` is an absolute path, or an S3 URL. */
export function refuseKeyInTarget(keyFile: string, location: string): void {
  if (!isAbsolute(location) || !isInsideDirectory(keyFile, location)) return;
  throw new ArchipelagoError('invalid-argument', `the key file ${keyFile} is inside the target that it protects`, {
    hint: 'keep it on another disk, and replace a key that has been in the target',
  });
}
