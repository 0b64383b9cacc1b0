/** The refusals that the control process and the data process share. */
import { ArchipelagoError, shortList } from '../../base/index.ts';

export function notEncryptedError(): ArchipelagoError {
  return new ArchipelagoError('conflict', "this cluster's store is not encrypted", {
    hint: 'only a new cluster can be encrypted; docs/guides/moving-to-encryption.md shows how to move the data to one',
  });
}

export function slotInUseError(id: string, nodes: readonly string[]): ArchipelagoError {
  return new ArchipelagoError('conflict', `the key slot ${id} is in use by ${shortList(nodes)}`, {
    hint: 'add a new key with `archipelago store-key add`, and copy it over the key file of each node first',
  });
}
