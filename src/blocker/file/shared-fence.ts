/**
 * How an owner learns that it has been superseded where several hosts share a directory: what its host remembers of a
 * listing may be old, and the server alone knows better. A later owner removes the directories in which those before it
 * make their claims, before it claims anything itself (`takeover.ts`). So where no file can be made there any more,
 * somebody else has taken over.
 */
import { constants } from 'node:os';
import type { FileSystem } from './file-system.ts';
import { CLAIMS } from './layout.ts';

const QUESTION = 'question';

/** Throws what the system says, `ENOENT` when the directory is gone. */
export function askServer(files: FileSystem, logDirectory: string): void {
  const path = `${logDirectory}/${CLAIMS}/${QUESTION}`;
  try {
    files.writeFileSync(path, '', { mode: 0o600 });
    files.rmSync(path, { force: true });
  } catch (error) {
    // What a client of NFS says of a directory that it knew; libuv has no name for it.
    if ((error as NodeJS.ErrnoException).errno === -constants.errno.ESTALE)
      throw Object.assign(error as Error, { code: 'ENOENT' });
    throw error;
  }
}
