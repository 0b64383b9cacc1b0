/** `archipelago cluster backup`: what the cluster knows of its volumes, in a file. */
import { open, rename, rm } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import type { Command } from 'commander';
import type { BackupView } from '../../api/admin.ts';
import { ArchipelagoError } from '../../base/index.ts';
import { descriptorOf } from '../../images/addresses.ts';
import { visible } from '../../terminal/text.ts';
import { addLeaf, type CliSession } from './leaf.ts';

export function addBackupCommand(cluster: Command, session: CliSession): void {
  addLeaf(cluster, session, {
    usage: 'backup <file>',
    summary: 'Write to a file what the cluster knows of its volumes',
    details:
      'Names, sizes, snapshots and nodes, not the data, which is in the store. The file is replaced when all has been written beside it; - is for ' +
      'standard output. The store has a copy too, which is newer: a file is for the day on which that is damaged.',
    examples: [
      'cluster backup /mnt/backup/archipelago.gz',
      'archipelago cluster backup - | ssh backup "cat > archipelago.gz"',
    ],
    async run({ args, ask }) {
      const file = args[0]!;
      const { content, ...view } = await ask<BackupView>('GET', '/v1/cluster/backup');
      const bytes = Buffer.from(content, 'base64');
      if (descriptorOf(file, 1) === 1) {
        process.stdout.write(bytes);
        return null;
      }
      await replaceFile(file, bytes);
      const { volumes, snapshots, index, savedAt } = view;
      const text = `Wrote ${visible(file)}: ${volumes} volumes and ${snapshots} snapshots as of ${savedAt}, entry ${index} of the log.`;
      return { json: { file: resolve(file), ...view }, text };
    },
  });
}

/** Readers see the old content or the new, also after a power failure. */
async function replaceFile(file: string, bytes: Uint8Array): Promise<void> {
  const folder = dirname(resolve(file));
  const written = join(folder, `.archipelago-${process.pid}.new`);
  try {
    const handle = await open(written, 'w', 0o600);
    await handle
      .writeFile(bytes)
      .then(() => handle.sync())
      .finally(() => handle.close());
    await rename(written, file);
    const entry = await open(folder);
    await entry.sync().finally(() => entry.close());
  } catch (error) {
    await rm(written, { force: true });
    if ((error as NodeJS.ErrnoException).code === 'ENOENT')
      throw new ArchipelagoError('not-found', `there is no folder for ${file}`, { cause: error });
    throw ArchipelagoError.from(error, `writing ${file}`);
  }
}
