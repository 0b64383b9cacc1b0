/** Removal of a program's own temporary volumes and snapshots, which must not fill the trash. */
import type { AdminRequest } from './client.ts';

/** Succeeds if the volume or snapshot does not exist. */
export async function removePermanently(api: AdminRequest, name: string): Promise<void> {
  await api('removeVolume', { name, query: { ifExists: true, permanent: true } });
}
