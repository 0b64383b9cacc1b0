/** The bases of recoveries for which the store had no space. They are in the node's directory, and have its secrets. */
import { hex16 } from '../../base/index.ts';
import { type BackupParts, localBackupParts, type PartName } from '../../blocker/index.ts';
import { looksEncrypted } from '../../crypto/cipher.ts';
import type { MasterKey } from '../../crypto/master-key.ts';
import { unsealFile } from '../../crypto/sealed-file.ts';

const DIRECTORY = 'recovery-bases';

type Home = { readonly dataDirectory: string };

const nameOf = ({ set, part }: PartName) => `recovery base ${hex16(set)}/${hex16(part)}`;

/** Without `key`, sealed parts can only be removed. With `seals`, new parts are sealed with it. */
export function localBasesOf({ dataDirectory }: Home, key?: MasterKey, seals = false): BackupParts {
  const parts = localBackupParts(dataDirectory, DIRECTORY);
  return {
    ...parts,
    writePart: (name, bytes) => parts.writePart(name, seals && key ? key.encrypt(nameOf(name), bytes) : bytes),
    async readPart(name) {
      const stored = await parts.readPart(name);
      return (
        stored && unsealFile(`${dataDirectory}/${DIRECTORY}`, nameOf(name), Buffer.from(stored), key && (() => key))
      );
    },
  };
}

/** A base that a concurrent adoption removes may return. It is sealed then, and the next start removes it. */
export async function sealLocalBases(home: Home, key: MasterKey): Promise<void> {
  const parts = localBackupParts(home.dataDirectory, DIRECTORY);
  for (const name of await parts.listParts()) {
    const stored = await parts.readPart(name);
    if (stored !== null && !looksEncrypted(Buffer.from(stored)))
      await localBasesOf(home, key, true).writePart(name, stored);
  }
}
