/** Creates the registry backup storage of the memory driver. Like the volumes, it is lost with the store. */
import type { BackupParts, PartName } from './backup-parts.ts';

export function backupPartsInMemory(): BackupParts {
  const parts = new Map<string, { readonly name: PartName; readonly bytes: Uint8Array }>();
  const keyOf = ({ set, part }: PartName) => `${set}.${part}`;
  return {
    readPart: async (name) => parts.get(keyOf(name))?.bytes.slice() ?? null,
    writePart: async (name, bytes) => void parts.set(keyOf(name), { name, bytes: bytes.slice() }),
    removePart: async (name) => parts.delete(keyOf(name)),
    listParts: async () => Array.from(parts.values(), ({ name }) => name),
  };
}
