/** Keeps the data of an encrypted cluster out of a plain store. Older backups do not record their source. */
import { ArchipelagoError } from '../base/index.ts';
import type { ClusterContext } from './context.ts';

/** `sources` are the manifests and runs that a restore would read. */
export async function refusePlainStore(
  sources: readonly ({ readonly encryptedSource?: true | undefined } | null)[],
  { allowPlain }: { readonly allowPlain?: boolean | undefined },
  { client, signal }: ClusterContext,
): Promise<void> {
  if (allowPlain || !sources.some((source) => source?.encryptedSource)) return;
  if (!(await client.request('identity', {}, { signal })).storeEncrypted) throw plainStoreError('repeat the command');
}

export function plainStoreError(remedy: string): ArchipelagoError {
  return new ArchipelagoError(
    'conflict',
    "the backups are of an encrypted cluster, but this cluster's store is plain",
    {
      hint:
        'a store cannot be encrypted later, so use a cluster that was created with --key-file. ' +
        `If the readers of this store may see the data, ${remedy} with --allow-plain`,
    },
  );
}
