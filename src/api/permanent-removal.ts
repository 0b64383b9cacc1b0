/** Removal of a program's own temporary volumes and snapshots, which must not fill the trash. */
import { ArchipelagoError } from '../base/index.ts';
import type { AdminRequest } from './client.ts';

/** Succeeds if the volume or snapshot does not exist. */
export async function removePermanently(api: AdminRequest, name: string): Promise<void> {
  await api('removeVolume', { name, query: { ifExists: true, permanent: true } }).catch((error: unknown) => {
    if (ArchipelagoError.from(error, 'removing').code !== 'invalid-argument') throw error;
    // A node of version 0.3 refuses the parameter, and has no trash.
    return api('removeVolume', { name, query: { ifExists: true } });
  });
}
