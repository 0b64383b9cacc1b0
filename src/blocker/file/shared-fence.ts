/**
 * Detects that an owner has been superseded in a directory that several hosts share. A host's cached directory listing
 * may be stale, so only the server is authoritative. Before it fences anything, a new owner removes the `claims`
 * directories of all previous owners (`takeover.ts`). So if a file can no longer be created there, another owner has
 * taken over.
 */

import { ERRNO, isSystemError } from '../../base/index.ts';
import type { FileSystem } from './file-system.ts';
import { FENCE_COPIES } from './layout.ts';

const PROBE_FILE = 'question';

/** Throws the system error, which is `ENOENT` if the directory is gone. */
export function checkFenceOnServer(files: FileSystem, logDirectory: string): void {
  const path = `${logDirectory}/${FENCE_COPIES}/${PROBE_FILE}`;
  try {
    files.writeFileSync(path, '', { mode: 0o600 });
    files.rmSync(path, { force: true });
  } catch (error) {
    // An NFS client returns ESTALE for a removed directory that it had cached.
    if (isSystemError(error, 'ESTALE')) throw Object.assign(error as Error, { code: 'ENOENT', errno: -ERRNO.ENOENT });
    throw error;
  }
}
