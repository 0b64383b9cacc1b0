/** `archipelago cluster backup`: writes a registry backup to a file. */
import { resolve } from 'node:path';
import type { Command } from 'commander';
import { ArchipelagoError, isSystemError, writeAtomically } from '../../../base/index.ts';
import { descriptorOf } from '../../../images/locations.ts';
import { visible } from '../../../terminal/text.ts';
import { displayTime } from '../../../terminal/times.ts';
import { addLeaf, type CliSession } from '../leaf.ts';

export function addBackupCommand(cluster: Command, session: CliSession): void {
  addLeaf(cluster, session, {
    usage: 'backup <file>',
    summary: 'Back up the registry (cluster metadata) to a file',
    details:
      'The backup contains the names and sizes of volumes and snapshots, and the list of nodes, but no volume data. ' +
      'For that, use `backup create`. ' +
      'Keep the file private: it also has the token signing secret, the S3 secret and the hashes of user keys. ' +
      'An encrypted cluster seals it, so that only a key of the store opens it. ' +
      'The file is replaced atomically; use - for standard output. The cluster keeps a more recent registry backup ' +
      'in the store, so the file is needed only if that one is damaged.',
    examples: [
      'cluster backup /mnt/backup/archipelago.gz',
      'archipelago cluster backup - | ssh backup "cat > archipelago.gz"',
    ],
    async run({ args, api }) {
      const file = args[0]!;
      const { content, ...view } = await api('backup');
      const bytes = Buffer.from(content, 'base64');
      if (descriptorOf(file, 1) === 1) {
        process.stdout.write(bytes);
        return null;
      }
      saveBackup(file, bytes);
      const { volumes, snapshots, index, savedAt } = view;
      const text =
        `Wrote ${visible(file)}: ${volumes} volumes and ${snapshots} snapshots as of ` +
        `${displayTime(savedAt)}, log index ${index}.`;
      return { json: { file: resolve(file), ...view }, text };
    },
  });
}

function saveBackup(file: string, bytes: Uint8Array): void {
  try {
    writeAtomically(file, bytes, { mode: 0o600, createsDirectory: false });
  } catch (error) {
    if (isSystemError(error, 'ENOENT'))
      throw new ArchipelagoError('not-found', `the directory of ${file} does not exist`, { cause: error });
    throw ArchipelagoError.from(error, `writing ${file}`);
  }
}
