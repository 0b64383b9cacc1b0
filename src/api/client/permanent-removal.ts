/** Removal of a program's own temporary volumes and snapshots, which must not fill the trash. */
import { ArchipelagoError } from '../../base/index.ts';
import type { AdminRequest } from './client.ts';

/** Succeeds if the volume or snapshot does not exist. */
export async function removePermanently(api: AdminRequest, name: string): Promise<void> {
  await api('removeVolume', { name, query: { ifExists: true, permanent: true } }).catch((error: unknown) => {
    if (ArchipelagoError.from(error, 'removing').code !== 'invalid-argument') throw error;
    // An older node has no trash. Version 0.3 refuses `permanent`, and version 0.1 also `ifExists`.
    return api('removeVolume', { name }).catch((cause: unknown) => {
      if (ArchipelagoError.from(cause, 'removing').code !== 'not-found') throw cause;
    });
  });
}
